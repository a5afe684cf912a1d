// The suites of `npm run test:full`, and the record of those that have passed, which `--resume` reads.
import { existsSync, globSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { isSoak, repetitions } from '../test/support/tier.ts';

const E2E_DIRECTORY = join(import.meta.dirname, '../test/e2e');
/** Holds one empty file for each suite that passed the last time it ran. */
const STATE_DIRECTORY = join(import.meta.dirname, '../dist/passed-suites', isSoak ? 'soak' : 'full');

/** Each folder in test/e2e is one suite. */
export const e2eSuites: readonly string[] = readdirSync(E2E_DIRECTORY, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name)
  .sort();

/** The full tier runs these suites only if they are named, because they take too long. */
export const soakOnlySuites: readonly string[] = ['game-day'];

/** The fast tier leaves these files to the suite `unit`. Each takes ten seconds or more. */
export const SLOW_UNIT_FILES: readonly string[] = [
  'src/node/lifecycle/busy-store.test.ts',
  'src/node/lifecycle/certificates.test.ts',
  'src/node/lifecycle/force-new-cluster.test.ts',
  'src/node/lifecycle/managers.test.ts',
  'src/raft/mutation.test.ts',
  'test/sim/multi-manager.test.ts',
  'test/sim/pool/pool.test.ts',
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

export function hasPassed(suite: string): boolean {
  return existsSync(join(STATE_DIRECTORY, suite));
}

export function markPassed(suite: string): void {
  mkdirSync(STATE_DIRECTORY, { recursive: true });
  writeFileSync(join(STATE_DIRECTORY, suite), '');
}

export function clearPassed(suites: readonly string[]): void {
  for (const suite of suites) rmSync(join(STATE_DIRECTORY, suite), { force: true });
}
