// The suites of `npm run test:full`, and the record of those that have passed, which `--resume` reads.
import { existsSync, globSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { isSoak, repetitions } from '../test/support/tier.ts';
import { canAffect, changesSince, type Snapshot } from './test-changes.ts';

const E2E_DIRECTORY = join(import.meta.dirname, '../test/e2e');
/** Holds a file for each suite that passed the last time it ran, with the `Snapshot` that was tested. */
const STATE_DIRECTORY = join(import.meta.dirname, '../dist/passed-suites', isSoak ? 'soak' : 'full');

/** Each folder in test/e2e is one suite. */
export const e2eSuites: readonly string[] = readdirSync(E2E_DIRECTORY, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name)
  .sort();

/** The full tier runs these suites only if they are named, because they take too long. */
export const soakOnlySuites: readonly string[] = ['game-day'];

/** The fast tier leaves these files to the suite `unit`. Most take ten seconds or more. */
export const SLOW_UNIT_FILES: readonly string[] = [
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
  'test/sim/recovery.test.ts',
  'test/sim/regressions.test.ts',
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
  ['sim-join-storm', `--plan join-storm --seeds ${repetitions(3)}`],
  ['sim-retained-tasks', `--plan retained-tasks --seeds ${repetitions(3)}`],
]);

/** Returns the end-to-end suite that contains the file at this absolute path, if any. */
export function suiteOfFile(path: string): string | undefined {
  const [folder] = relative(E2E_DIRECTORY, dirname(path)).split(sep);
  return e2eSuites.find((suite) => suite === folder);
}

/** Returns the absolute paths of the test files of an end-to-end suite. */
export function filesOfSuite(suite: string): string[] {
  return readdirSync(join(E2E_DIRECTORY, suite), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => join(E2E_DIRECTORY, suite, name));
}

/** Returns the commit at which a suite has passed, unless a change since then can affect the suite. */
export function passedAt(suite: string): string | undefined {
  if (!existsSync(recordOf(suite))) return undefined;
  const snapshot: Snapshot = JSON.parse(readFileSync(recordOf(suite), 'utf8'));
  const isCurrent = changesSince(snapshot)?.every((file) => !canAffect(file, suite));
  return isCurrent ? snapshot.commit : undefined;
}

/** Forgets the earlier results of these suites, and records what they are about to test. Files may change while they run. */
export function markStarted(suites: readonly string[], snapshot: Snapshot | undefined): void {
  clearPassed(suites);
  if (snapshot === undefined) return;
  mkdirSync(STATE_DIRECTORY, { recursive: true });
  for (const suite of suites) writeFileSync(pendingRecordOf(suite), JSON.stringify(snapshot));
}

/** Does nothing unless `markStarted` has recorded a snapshot for the suite. */
export function markPassed(suite: string): void {
  if (existsSync(pendingRecordOf(suite))) renameSync(pendingRecordOf(suite), recordOf(suite));
}

export function clearPassed(suites: readonly string[]): void {
  for (const file of [...suites.map(recordOf), ...suites.map(pendingRecordOf)]) rmSync(file, { force: true });
}

function recordOf(suite: string): string {
  return join(STATE_DIRECTORY, `${suite}.json`);
}

function pendingRecordOf(suite: string): string {
  return `${recordOf(suite)}.pending`;
}
