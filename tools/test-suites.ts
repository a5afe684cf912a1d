// The tests of `npm run test:full`, and the local record of those that have passed, which `--resume` reads.
//
// A test is named by the path of its file, or by a suite of the simulator.
import { existsSync, globSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { canAffect, changesSince, type Snapshot } from './test-changes.ts';

const REPOSITORY = join(import.meta.dirname, '..');
/** Holds a file for each test that passed the last time it ran, with its `TestedState`. */
const STATE_DIRECTORY = join(REPOSITORY, 'dist/passed-tests');

interface TestedState extends Snapshot {
  /** The options and variables that changed what the run tested, such as `--packaged-runc` or `KILLS=1`. */
  readonly variant: string;
}

/** Each folder in test/e2e is one suite. */
export const e2eSuites: readonly string[] = readdirSync(join(REPOSITORY, 'test/e2e'), { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name)
  .sort();

/** The full tier runs these suites only with `--soak` or if they are named, because they take too long. */
export const soakOnlySuites: readonly string[] = ['game-day', 'sim-self-test', 'sim-join-storm', 'sim-retained-tasks'];

/** The first line of a unit file that is too slow for the fast tier. */
const SLOW_MARKER = '// @slow';

/**
 * The fast tier always leaves out these files. They mostly test the simulators, or repeat what their suites check, so the gate
 * runs them only for a change to their package or area, or if it has time left.
 */
const LONG_SIMULATION_FILES: readonly string[] = [
  'src/raft/mutation.test.ts',
  'test/explorer/pairs.test.ts',
  'test/sim/cli/soak.test.ts',
  'test/sim/clones.test.ts',
  'test/sim/continuous-backups.test.ts',
  'test/sim/database-upgrade.test.ts',
  'test/sim/failover.test.ts',
  'test/sim/multi-manager.test.ts',
  'test/sim/overload.test.ts',
  'test/sim/pool/pool.test.ts',
  'test/sim/previews.test.ts',
  'test/sim/recovery.test.ts',
  'test/sim/regressions.test.ts',
  'test/sim/volume-operations.test.ts',
];

/** Returns the unit files whose text meets a condition. */
function unitFilesWhere(condition: (text: string) => boolean): string[] {
  const files = globSync('{src,test,bench,tools}/**/*.test.ts', { cwd: REPOSITORY }).filter(isUnitFile);
  return files.filter((file) => condition(readFileSync(join(REPOSITORY, file), 'utf8')));
}

/**
 * Returns the unit files that the fast tier does not run. It keeps a slow file if the file itself or the code in its
 * folder has changed, because that file is then the most likely one to fail.
 */
export function filesOmittedFromFastTier(changedFiles: readonly string[]): string[] {
  const changedFolders = new Set(changedFiles.filter((file) => !isUnitFile(file)).map((file) => dirname(file)));
  const isNearChange = (file: string) => changedFiles.includes(file) || changedFolders.has(dirname(file));
  const slowFiles = unitFilesWhere((text) => text.startsWith(SLOW_MARKER));
  return [...slowFiles.filter((file) => !isNearChange(file)), ...LONG_SIMULATION_FILES];
}

/** Returns the unit files that are marked as slow, or have a test with the option `gateOnly`. */
export function slowUnitFiles(): string[] {
  return unitFilesWhere((text) => text.startsWith(SLOW_MARKER) || /\bgateOnly\b/.test(text));
}

/** Returns the files of the suite `unit`, which are the unit tests that the fast tier omits or shortens. */
function filesOfUnitSuite(): string[] {
  const shortened = unitFilesWhere((text) => /\brandomCases\(/.test(text));
  return [...new Set([...slowUnitFiles(), ...LONG_SIMULATION_FILES, ...shortened])].sort();
}

interface Simulation {
  /** The arguments of `tools/sim.ts`. */
  readonly args: string;
  /** The number of seeds with `--soak`. Other runs use a tenth of them. */
  readonly soakSeeds?: number;
  /** Set if the seeds of `--soak` must reach every fault and every rare branch, which takes 200 or more. */
  readonly checksCoverage?: boolean;
}

/** The simulator's suites. The unit tests run the two large plans at a tenth of their size. */
const SIMULATIONS: Readonly<Record<string, Simulation>> = {
  'sim-three-managers': { args: '--managers 3', soakSeeds: 200, checksCoverage: true },
  'sim-self-test': { args: '--self-test' },
  'sim-one-manager': { args: '--managers 1', soakSeeds: 240, checksCoverage: true },
  'sim-lifecycle': { args: '--plan lifecycle', soakSeeds: 30 },
  'sim-automation': { args: '--plan automation', soakSeeds: 20 },
  'sim-budget': { args: '--plan budget', soakSeeds: 10 },
  'sim-network-writer': { args: '--plan network-writer', soakSeeds: 20 },
  'sim-single-writer': { args: '--plan single-writer', soakSeeds: 20 },
  'sim-stacks': { args: '--plan stacks', soakSeeds: 20 },
  'sim-continuous': { args: '--plan continuous-failover', soakSeeds: 10 },
  'sim-data': { args: '--plan data', soakSeeds: 40 },
  'sim-snapshots': { args: '--plan snapshots', soakSeeds: 20 },
  'sim-standby': { args: '--plan standby', soakSeeds: 20 },
  'sim-failover': { args: '--plan failover', soakSeeds: 20 },
  'sim-overlap': { args: '--plan overlap', soakSeeds: 20 },
  'sim-outages': { args: '--plan outages', soakSeeds: 20 },
  'sim-panic': { args: '--plan panic', soakSeeds: 20 },
  'sim-slow-heartbeats': { args: '--plan slow-heartbeats', soakSeeds: 20 },
  'sim-join-storm': { args: '--plan join-storm', soakSeeds: 3 },
  'sim-retained-tasks': { args: '--plan retained-tasks', soakSeeds: 3 },
};

export const simulatorSuites: readonly string[] = Object.keys(SIMULATIONS);

/** Returns the arguments of `tools/sim.ts` for one of `simulatorSuites`. */
export function simulatorArguments(suite: string, { soak }: { readonly soak: boolean }): string[] {
  const simulation = SIMULATIONS[suite];
  if (simulation === undefined) throw new Error(`${suite} is not a suite of the simulator`);
  const { soakSeeds, checksCoverage } = simulation;
  const args = simulation.args.split(' ');
  if (soakSeeds !== undefined) args.push('--seeds', String(soak ? soakSeeds : Math.ceil(soakSeeds / 10)));
  if (soak && checksCoverage) args.push('--require-coverage');
  return args;
}

export const allSuites: readonly string[] = [...e2eSuites, 'unit', ...simulatorSuites];

/** Returns the suites that run if none is named. */
export function defaultSuites({ soak }: { readonly soak: boolean }): readonly string[] {
  return allSuites.filter((suite) => soak || !soakOnlySuites.includes(suite));
}

export function testsOfSuite(suite: string): string[] {
  if (suite === 'unit') return filesOfUnitSuite();
  return e2eSuites.includes(suite) ? globSync(`test/e2e/${suite}/**/*.test.ts`, { cwd: REPOSITORY }).sort() : [suite];
}

/** Returns whether a test starts real daemons, which `vitest.e2e.config.ts` runs. */
export function isEndToEndFile(test: string): boolean {
  return test.startsWith('test/e2e/') || test.startsWith('test/smoke/');
}

export function isUnitFile(test: string): boolean {
  return test.endsWith('.test.ts') && !isEndToEndFile(test);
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
