// The suites of `npm run test:full`, and the record of those that have passed, which `--resume` reads.
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';

const E2E_DIRECTORY = join(import.meta.dirname, '../test/e2e');
/** Holds one empty file for each suite that passed the last time it ran. */
const STATE_DIRECTORY = join(import.meta.dirname, '../dist/passed-suites');

/** Each folder in test/e2e is one suite. */
export const e2eSuites: readonly string[] = readdirSync(E2E_DIRECTORY, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name)
  .sort();

/**
 * The arguments of `tools/sim.ts` for each simulator suite, longest suite first. 200 seeds reach every fault and every
 * rare branch. The unit tests run the two large plans at a tenth of their size.
 */
export const simulatorSuites: ReadonlyMap<string, string> = new Map([
  ['sim-three-managers', '--seeds 200 --managers 3 --require-coverage'],
  ['sim-one-manager', '--seeds 200 --require-coverage'],
  ['sim-self-test', '--self-test'],
  ['sim-lifecycle', '--plan lifecycle --seeds 30'],
  ['sim-join-storm', '--plan join-storm --seeds 3'],
  ['sim-retained-tasks', '--plan retained-tasks --seeds 3'],
]);

/** Returns the end-to-end suite that contains the file at this absolute path, if any. */
export function suiteOfFile(path: string): string | undefined {
  const [folder] = relative(E2E_DIRECTORY, dirname(path)).split(sep);
  return e2eSuites.find((suite) => suite === folder);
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
