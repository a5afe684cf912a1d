// The tests of `npm run test:full`, and the local record of those that have passed, which `--resume` reads.
//
// A test is named by the path of an end-to-end file, or by a suite that has no such files.
import { existsSync, globSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isSoak, repetitions } from '../test/support/tier.ts';
import { canAffect, changesSince, type Snapshot } from './test-changes.ts';

const REPOSITORY = join(import.meta.dirname, '..');
/** Holds a file for each test that passed the last time it ran, with its `TestedState`. */
const STATE_DIRECTORY = join(REPOSITORY, 'dist/passed-tests', isSoak ? 'soak' : 'full');

interface TestedState extends Snapshot {
  /** The options and variables that changed what the run tested, such as `--packaged-runc` or `KILLS=1`. */
  readonly variant: string;
}

/** Each folder in test/e2e is one suite. */
export const e2eSuites: readonly string[] = readdirSync(join(REPOSITORY, 'test/e2e'), { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name)
  .sort();

/** The full tier runs these suites only if they are named, because they take too long. */
export const soakOnlySuites: readonly string[] = ['game-day', 'sim-self-test', 'sim-join-storm', 'sim-retained-tasks'];

/** The fast tier leaves these files to the suite `unit`. Most take ten seconds or more. */
export const SLOW_UNIT_FILES: readonly string[] = [
  'src/cli/build/inputs.test.ts',
  'src/cli/checkout/checkout.test.ts',
  'src/node/backup/backup.test.ts',
  'src/node/backup/schedule.test.ts',
  'src/node/lifecycle/busy-store.test.ts',
  'src/node/lifecycle/certificates.test.ts',
  'src/node/lifecycle/force-new-cluster.test.ts',
  'src/node/lifecycle/managers.test.ts',
  'src/node/lifecycle/worker.test.ts',
  'src/raft/mutation.test.ts',
  'test/sim/cli/soak.test.ts',
  'test/sim/multi-manager.test.ts',
  'test/sim/overload.test.ts',
  'test/sim/pool/pool.test.ts',
  'test/sim/failover.test.ts',
  'test/sim/previews.test.ts',
  'test/sim/recovery.test.ts',
  'test/sim/regressions.test.ts',
  'test/sim/volume-operations.test.ts',
  'test/tidy/bundle.test.ts',
];

/** Returns the files of the suite `unit`, which are the unit tests that the fast tier omits or shortens. */
export function filesOfUnitSuite(): string[] {
  const files = globSync('{src,test,bench,tools}/**/*.test.ts', { exclude: ['test/e2e/**'] });
  return files.filter((file) => SLOW_UNIT_FILES.includes(file) || /\brandomCases\(/.test(readFileSync(file, 'utf8')));
}

/** Only the 200 or more seeds of the soak tier reach every fault and every rare branch. */
const randomSeeds = (count: number) => `--seeds ${repetitions(count)}${isSoak ? ' --require-coverage' : ''}`;

/**
 * The arguments of `tools/sim.ts` for each simulator suite. The unit tests run the two large plans at a tenth of their
 * size.
 */
export const simulatorSuites: ReadonlyMap<string, string> = new Map([
  ['sim-three-managers', `${randomSeeds(200)} --managers 3`],
  ['sim-self-test', '--self-test'],
  ['sim-one-manager', randomSeeds(240)],
  ['sim-lifecycle', `--plan lifecycle --seeds ${repetitions(30)}`],
  ['sim-automation', `--plan automation --seeds ${repetitions(20)}`],
  ['sim-budget', `--plan budget --seeds ${repetitions(10)}`],
  ['sim-single-writer', `--plan single-writer --seeds ${repetitions(20)}`],
  ['sim-stacks', `--plan stacks --seeds ${repetitions(20)}`],
  ['sim-data', `--plan data --seeds ${repetitions(40)}`],
  ['sim-snapshots', `--plan snapshots --seeds ${repetitions(20)}`],
  ['sim-standby', `--plan standby --seeds ${repetitions(20)}`],
  ['sim-failover', `--plan failover --seeds ${repetitions(20)}`],
  ['sim-join-storm', `--plan join-storm --seeds ${repetitions(3)}`],
  ['sim-retained-tasks', `--plan retained-tasks --seeds ${repetitions(3)}`],
]);

export const allSuites: readonly string[] = [...e2eSuites, 'unit', ...simulatorSuites.keys()];

/** The suites that run if none is named. */
export const defaultSuites: readonly string[] = allSuites.filter((suite) => isSoak || !soakOnlySuites.includes(suite));

export function testsOfSuite(suite: string): string[] {
  return e2eSuites.includes(suite) ? globSync(`test/e2e/${suite}/**/*.test.ts`, { cwd: REPOSITORY }).sort() : [suite];
}

export function isEndToEndFile(test: string): boolean {
  return test.startsWith('test/e2e/');
}

/** Returns the commit at which a test has passed in this variant, unless a change since then can affect the test. */
export function passedAt(test: string, variant: string): string | undefined {
  if (!existsSync(recordOf(test))) return undefined;
  const snapshot: TestedState = JSON.parse(readFileSync(recordOf(test), 'utf8'));
  if (snapshot.variant !== variant) return undefined;
  const isCurrent = changesSince(snapshot)?.every((file) => !canAffect(file, test));
  return isCurrent ? snapshot.commit : undefined;
}

/** Forgets the earlier results of these tests, and records what they are about to test. Files may change while they run. */
export function markStarted(tests: readonly string[], snapshot: Snapshot | undefined, variant: string): void {
  clearPassed(tests);
  if (snapshot === undefined) return;
  mkdirSync(STATE_DIRECTORY, { recursive: true });
  for (const test of tests) writeFileSync(pendingRecordOf(test), JSON.stringify({ ...snapshot, variant }));
}

/** Does nothing unless `markStarted` has recorded a snapshot for the test. */
export function markPassed(test: string): void {
  if (existsSync(pendingRecordOf(test))) renameSync(pendingRecordOf(test), recordOf(test));
}

export function clearPassed(tests: readonly string[]): void {
  for (const file of [...tests.map(recordOf), ...tests.map(pendingRecordOf)]) rmSync(file, { force: true });
}

function recordOf(test: string): string {
  return join(STATE_DIRECTORY, `${encodeURIComponent(test)}.json`);
}

function pendingRecordOf(test: string): string {
  return `${recordOf(test)}.pending`;
}
