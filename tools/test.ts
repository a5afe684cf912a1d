// Runs one of the test tiers and prints a summary.
//
//   npm test            types, lint, unit tests, the bundle, some simulator seeds, and test/smoke
//   npm run test:gate   a fixed core of the full tier, and as much of the rest as its budget allows
//   npm run test:full   the suites in test/e2e, the slow unit tests and more simulator runs

import { execFileSync, spawn } from 'node:child_process';
import { closeSync, cpSync, existsSync, mkdirSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join, relative, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { messageOf } from '../src/base/index.ts';
import { killNow } from '../src/os/index.ts';
import { LOGS_DIRECTORY } from '../test/support/daemon-logs.ts';
import { installDebian13Programs } from '../test/support/debian-13-programs.ts';
import { installReferenceEngine, requiresReferenceDocker } from '../test/support/reference-docker.ts';
import { fetchRunc, whyRuncIsUnavailable, writeRunc } from './package/runc.ts';
import { changesOfBranch, takeSnapshot } from './test-changes.ts';
import { costOf, readCosts, totalCost } from './test-costs.ts';
import { describePlan, type GatePlan, planGate, testsOfPlan } from './test-gate.ts';
import { REPORT_FILE, type TestReport } from './test-report.ts';
import { TestResults } from './test-results.ts';
import { createRunDirectory, leakedKernelObjects, removeAbandonedRuns, removeRun, sandboxed } from './test-run.ts';
import { parseShard, testsOfShard } from './test-shards.ts';
import {
  allSuites,
  clearPassed,
  defaultSuites,
  isEndToEndFile,
  isUnitFile,
  markPassed,
  markStarted,
  passedAt,
  simulatorArguments,
  simulatorSuites,
  slowUnitFiles,
  testsOfSuite,
} from './test-suites.ts';

interface Step {
  readonly name: string;
  readonly command: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** Set if other steps run the same files on other platforms. */
  readonly platform?: string;
  /** Set if the step is a suite of the simulator, whose pass is recorded under the step's name. */
  readonly isTest?: boolean;
  /** Set if the step runs for so long that the terminal should show its output, instead of only its result. */
  readonly showsOutput?: boolean;
  /** Replaces the deadline of the tier. */
  readonly deadlineMinutes?: number;
}

interface StepResult {
  readonly ok: boolean;
  /** The paths of the test files that have failed. */
  readonly failedFiles: readonly string[];
}

const USAGE = `Usage: npm test
       npm run test:gate -- [OPTION...]
       npm run test:full -- [OPTION...] [SUITE | FILE]...
       npm run test:full -- --vm

  --list           list the tests with their estimated costs, and run nothing
  --resume         skip the tests that have passed, unless a change since then can affect them
  --shard N/COUNT  run one of COUNT parts, such as 1/3 (not for the gate)
  --base COMMIT    prefer the areas that have changed since this commit (only for the gate; default: main)
  --soak           use ten times as many seeds, kills and random changes, and add the longest suites (not for the gate)
  --vm             test the packages on Debian in QEMU, instead of running the suites
  --packaged-runc  use the runc of Ruche's packages instead of this machine's
  --debian-13      use crun, HAProxy, restic, nft and the other programs of Debian 13 instead of this machine's
  --system-docker  use this machine's Docker Engine instead of version 26
`;

/** A step is killed after this time. The limits are generous, because they only end a step that hangs. */
const STEP_DEADLINE_MINUTES = { fast: 40, full: 300 };
const SOAK_STEP_DEADLINE_MINUTES = 600;
const VM_DEADLINE_MINUTES = 90;
/** If more files fail, load is not the likely cause, and repeating them one by one would take too long. */
const MAX_REPEATED_FILES = 15;
const ARCHITECTURE = process.arch === 'x64' ? 'amd64' : 'arm64';
/** The width of a step's name in its progress line, in characters. */
const NAME_WIDTH = 18;
const PARENT_CHECK_INTERVAL_MS = 500;
/** The conventional exit status of an interrupted process. */
const EXIT_INTERRUPTED = 130;
/** These environment variables change how much work a test does. */
const WORKLOAD_VARIABLES = [
  'CHANGES',
  'CHAOS_SECONDS',
  'GAME_DAY_MINUTES',
  'KILLS',
  'LINK_MBIT',
  'ROUTE_SEEDS',
  'SEED',
  'SNAPSHOT_MB',
];

const options = readArguments();
const variant = describeVariant();
const costs = readCosts();
const gatePlan = options.gate ? chooseGateTests() : undefined;
const selectedTests = options.full ? selectTests() : [];
if (options.list) {
  listTests(selectedTests);
  if (gatePlan !== undefined) process.stdout.write(`\n${describePlan(gatePlan, costs)}`);
  process.exit(0);
}

const isLinux = process.platform === 'linux';
const isRoot = process.getuid?.() === 0;
const tier = options.full ? 'full' : 'fast';
const defaultDeadlineMinutes = options.soak ? SOAK_STEP_DEADLINE_MINUTES : STEP_DEADLINE_MINUTES[tier];
await removeAbandonedRuns();
const workDirectory = await createRunDirectory();
/** The TMPDIR of all steps. Anything named `ruche*` that remains in it at the end has leaked. */
const scratch = join(workDirectory, 't');
mkdirSync(scratch);
// test-sandbox.sh mounts this directory.
const programsDirectory = join(workDirectory, 'sbin');
if (options['debian-13']) await installDebian13Programs(programsDirectory);
if (options['packaged-runc']) writeRunc(await fetchRunc(ARCHITECTURE), programsDirectory, '/usr/local/sbin');

const logsDirectory = resolve('dist/test-logs', new Date().toISOString().replaceAll(':', '-'));
const results = new TestResults();

/** The process group IDs of the running steps. */
const runningSteps = new Set<number>();
let isInterrupted = false;
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, interrupt);
// npm cannot forward SIGKILL, so the runner also stops when its parent is gone.
const parent = process.ppid;
setInterval(() => process.ppid === parent || interrupt(), PARENT_CHECK_INTERVAL_MS).unref();

if (options.vm) await runVmTests();
else if (gatePlan !== undefined) await runGate(gatePlan);
else if (options.full) await runTests(selectedTests);
else await runFastTier();
process.stdout.write(`\nThe run took ${(performance.now() / 60_000).toFixed(1)} minutes.\n${results.summary()}`);
process.exitCode = results.failures.length === 0 ? 0 : 1;

async function interrupt(): Promise<void> {
  if (isInterrupted) return;
  isInterrupted = true;
  // The steps that are killed now would be reported as failures too.
  const earlierFailures = results.failures;
  for (const group of runningSteps) killNow(-group);
  await removeRun(workDirectory);
  for (const failure of earlierFailures) process.stdout.write(`\nFAILED ${failure}\n`);
  process.stderr.write('\nThe test run was interrupted.\n');
  process.exit(EXIT_INTERRUPTED);
}

async function runFastTier(): Promise<void> {
  // Each further worker would load and optimize the same code again.
  const unitTests = (project: string) =>
    vitest(project, 'vitest.config.ts', [`--project=${project}`, '--maxWorkers=1']);
  const checks: Step[] = [
    { name: 'lint', command: ['node_modules/.bin/biome', 'check', '--error-on-warnings', '.'] },
    { name: 'types', command: ['node_modules/.bin/tsc', '-p', '.'] },
    { name: 'web-types', command: ['node_modules/.bin/tsc', '-p', 'web'] },
  ];
  const computations = [unitTests('pure'), unitTests('simulator')];
  const systemTests = isLinux ? [unitTests('unit')] : [];
  if (!isLinux) results.skippedSuites.push({ name: 'unit', reason: 'requires Linux, except for the pure packages' });
  process.stdout.write('Running the fast tier. Each suite prints a line when it ends.\n');
  const [hasBundle] = await Promise.all([
    runQueue(checks).then(buildBundle),
    runQueue(computations),
    runQueue(systemTests),
  ]);
  if (canRunOnKernel(['smoke'], hasBundle)) await runEndToEnd('smoke', ['test/smoke/']);
  await checkForLeaks();
  process.stdout.write('\nThe slow unit tests and the end-to-end tests run with `npm run test:gate`.\n');
}

function chooseGateTests(): GatePlan {
  const { tests, changedFiles, resume } = options;
  return planGate({
    tests,
    costs: costs,
    slowUnitFiles: slowUnitFiles(),
    changedFiles,
    seed: takeSnapshot()?.commit ?? '',
    resumed: resume ? tests.filter((test) => passedAt(test, variant) !== undefined) : [],
  });
}

async function runGate(plan: GatePlan): Promise<void> {
  if (!isLinux || !isRoot) {
    results.errors.push('gate: requires root on Linux');
    return;
  }
  process.stdout.write(`The gate runs ${selectedTests.length} files and suites.\n`);
  await runTests(selectedTests);
  process.stdout.write(`\n${describePlan(plan, costs)}`);
}

function selectTests(): readonly string[] {
  if (gatePlan !== undefined) return testsOfPlan(gatePlan);
  const { tests, shard } = options;
  return shard === undefined ? tests : testsOfShard(tests, shard);
}

/** Describes how this run differs from an ordinary one of the full tier. The text is empty if it does not. */
function describeVariant(): string {
  const deviations = [
    ...(['soak', 'packaged-runc', 'debian-13', 'system-docker'] as const)
      .filter((name) => options[name])
      .map((name) => `--${name}`),
    ...WORKLOAD_VARIABLES.filter((name) => process.env[name] !== undefined).map(
      (name) => `${name}=${process.env[name]}`,
    ),
    ...(requiresReferenceDocker.skip ? ['the lack of Docker 26'] : []),
  ];
  return deviations.join(' and ');
}

async function runTests(selected: readonly string[]): Promise<void> {
  const tests = selected.filter((test) => !options.resume || passedAt(test, variant) === undefined);
  const resumed = selected.length - tests.length;
  if (resumed > 0)
    results.skippedSuites.push({
      name: `${resumed} of ${selected.length} files and suites`,
      reason: 'they have passed, and no change since then can affect them (--resume)',
    });
  markStarted(tests, takeSnapshot(), variant);

  const queue = simulatorSuites.filter((name) => tests.includes(name)).map(simulation);
  const unitFiles = tests.filter(isUnitFile);
  if (unitFiles.length > 0) queue.unshift(vitest('unit', 'vitest.config.ts', ['--maxWorkers=2', ...unitFiles]));
  const runners = [runQueue(queue), runQueue(queue)];
  const files = tests.filter(isEndToEndFile);
  if (files.length > 0 && canRunOnKernel(files, await buildBundle())) {
    // A simulation takes 50% longer next to the many short-lived processes of the end-to-end tests. Those tests
    // therefore start when one of the two runners is idle, and overlap only with the end of the last simulation.
    await Promise.race(runners);
    // All files share one vitest run, so that its workers stay busy.
    await runEndToEnd('e2e', files);
  }
  await Promise.all(runners);
  // A leak cannot be attributed to one file, so `--resume` has to repeat all of them.
  if (!(await checkForLeaks())) clearPassed(files);
}

/** Runs end-to-end tests, and then each failed file once more, alone. */
async function runEndToEnd(name: string, filters: readonly string[]): Promise<void> {
  if (options.full && !options['system-docker']) await useReferenceEngine();
  const { failedFiles } = await runStep(endToEnd(name, filters));
  if (failedFiles.length > MAX_REPEATED_FILES) {
    process.stdout.write(`More than ${MAX_REPEATED_FILES} files have failed, so they are not repeated.\n`);
    return;
  }
  // A file with random input would get other input, and its success would hide what the first run has found.
  const repeatable = failedFiles.filter((file) => !/'fast-check'|env\.SEED/.test(readFileSync(file, 'utf8')));
  for (const [index, file] of repeatable.entries()) await runStep(endToEnd(`${name}-repeat-${index + 1}`, [file]));
}

/** Makes the tests and their labs start a current Docker Engine, unless they ask for `SYSTEM_DOCKER`. */
async function useReferenceEngine(): Promise<void> {
  if (requiresReferenceDocker.skip)
    results.skippedSuites.push({
      name: 'Docker 26',
      reason: "requires mmdebstrap, so the tests used this machine's engine",
    });
  else process.env.PATH = `${await installReferenceEngine()}:${process.env.PATH}`;
}

async function runVmTests(): Promise<void> {
  if (!isRoot || process.arch !== 'x64') results.errors.push('vm: requires root on an x86-64 machine');
  else if (await buildBundle()) {
    execFileSync(process.execPath, ['tools/setup.mjs', '--for', 'vm'], { stdio: 'inherit' });
    for (const platform of (process.env.DEBIAN_SUITE ?? 'bookworm,trixie,arm64').split(',')) {
      const tests = platform === 'arm64' ? ['arm64'] : ['scenario', 'disk-failure'];
      for (const test of tests.filter((each) => each === (process.env.VM_TEST ?? each)))
        await runVmTest(test, platform);
    }
  }
  await checkForLeaks();
}

/** Runs one file of `test/vm`. Each has its own sandbox, because the guests have fixed names and addresses. */
async function runVmTest(test: string, platform: string): Promise<void> {
  const file = `test/vm/${test}.test.ts`;
  const { name, command } = vitest(`vm-${platform}-${test}`, 'test/vm/vitest.config.ts', [file], 'verbose');
  await runStep({
    name,
    command: sandboxed(workDirectory, command),
    env: { DEBIAN_SUITE: platform },
    platform,
    deadlineMinutes: VM_DEADLINE_MINUTES,
    showsOutput: true,
  });
}

async function buildBundle(): Promise<boolean> {
  const { ok } = await runStep({ name: 'bundle', command: [process.execPath, 'tools/build.ts', '--if-changed'] });
  return ok;
}

/** Returns whether suites that start real daemons can run. If they cannot, it records them as skipped. */
function canRunOnKernel(suites: readonly string[], hasBundle: boolean): boolean {
  if (isLinux && isRoot && hasBundle) return true;
  const reason = hasBundle ? 'requires root on Linux' : 'the bundle failed to build';
  results.skippedSuites.push(...suites.map((name) => ({ name, reason })));
  return false;
}

function vitest(name: string, config: string, args: readonly string[], reporter = 'default'): Step {
  const reporters = [`--reporter=${reporter}`, '--reporter=./tools/test-report.ts'];
  return { name, command: ['node_modules/.bin/vitest', 'run', '--config', config, ...reporters, ...args] };
}

function endToEnd(name: string, filters: readonly string[]): Step {
  const { command } = vitest(name, 'vitest.e2e.config.ts', filters);
  const env = { [LOGS_DIRECTORY]: join(logsDirectory, name) };
  return { name, command: sandboxed(workDirectory, command), env, showsOutput: options.full };
}

/** Uses one thread, because every thread compiles the code again and the other CPUs are already busy. */
function simulation(name: string): Step {
  const program = [process.execPath, '--single-threaded-gc', '--enable-source-maps', 'tools/sim.ts'];
  const args = simulatorArguments(name, options);
  return { name, command: [...program, '--no-shrink', '--threads', '1', ...args], isTest: true };
}

/** Takes steps from `queue`, which several callers may share, until it is empty. */
async function runQueue(queue: Step[]): Promise<void> {
  for (let step = queue.shift(); step !== undefined; step = queue.shift()) await runStep(step);
}

/** Runs a step, adds it to the results, and prints a line with its outcome. */
async function runStep(step: Step): Promise<StepResult> {
  const { name } = step;
  const reportFile = join(workDirectory, `${name}.json`);
  const outputFile = join(workDirectory, `${name}.txt`);
  const startedAt = performance.now();
  const output = openSync(outputFile, 'w');
  const status = await spawnStep(step, reportFile, step.showsOutput ? 'inherit' : output);
  closeSync(output);
  const seconds = Math.round((performance.now() - startedAt) / 1000);
  const ok = status === 0;
  if (ok && step.isTest) markPassed(name);

  const report: TestReport = existsSync(reportFile)
    ? JSON.parse(readFileSync(reportFile, 'utf8'))
    : { files: [], errors: [] };
  if (ok && report.files.length === 0) results.passedSteps++;
  for (const file of report.files) results.addFile(file, step.platform);
  results.errors.push(...report.errors.map((error) => `${name}: ${error}`));
  const failedFiles = report.files.filter((file) => file.failures.length > 0).map(({ path }) => path);
  const isExplained = failedFiles.length > 0 || report.errors.length > 0;
  if (!ok && !isExplained) results.errors.push(`${name}: exit status ${status}\n${readFileSync(outputFile, 'utf8')}`);

  const passed = report.files.reduce((sum, file) => sum + file.passed, 0);
  const details = [`${seconds} s`];
  if (passed > 0) details.push(`${passed} passed`);
  if (!ok && !step.showsOutput) details.push(`output in ${keepOutput(outputFile)}`);
  process.stdout.write(`${ok ? 'ok    ' : 'FAILED'}  ${name.padEnd(NAME_WIDTH)}  ${details.join(', ')}\n`);
  return { ok, failedFiles };
}

/** Copies a file to the logs, which outlast the run, and returns the path of the copy. */
function keepOutput(file: string): string {
  const copy = join(logsDirectory, basename(file));
  cpSync(file, copy);
  return relative('.', copy);
}

/** Resolves with a step's exit status. It never resolves after an interruption, so that no further step starts. */
function spawnStep(step: Step, reportFile: string, output: number | 'inherit'): Promise<number> {
  const { name, command, env, deadlineMinutes = defaultDeadlineMinutes } = step;
  // The kernel kills the step if the runner is killed.
  const [program = '', ...args] = isLinux ? ['setpriv', '--pdeathsig', 'KILL', ...command] : command;
  const child = spawn(program, args, {
    detached: true,
    stdio: ['ignore', output, output],
    env: {
      ...process.env,
      TMPDIR: scratch,
      RUCHE_TEST_TIER: tier,
      SOAK: options.soak ? '1' : undefined,
      // vitest writes color codes to files and pipes too.
      ...(!(output === 'inherit' && process.stdout.isTTY) && { NO_COLOR: '1', FORCE_COLOR: undefined }),
      // The tests trust only their own CAs, and Node.js would read these certificates at every start.
      NODE_EXTRA_CA_CERTS: undefined,
      // `succeedOnline` restores them, because npm may need them to reach a mirror or a proxy.
      RUCHE_TEST_HOST_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS,
      // All CPUs are busy, so additional garbage collector threads would only wait for each other.
      NODE_OPTIONS: `--v8-pool-size=1 ${process.env.NODE_OPTIONS ?? ''}`,
      // Go programs, such as tsc and esbuild, then spend less time on garbage collection.
      GOGC: '400',
      GOMEMLIMIT: '3GiB',
      // The tests start hundreds of daemons. The systemd unit uses a compile cache too.
      NODE_COMPILE_CACHE: join(workDirectory, 'compiled'),
      [REPORT_FILE]: reportFile,
      ...env,
    },
  });
  return new Promise<number>((resolve, reject) => {
    child.on('error', reject);
    const group = child.pid;
    if (group === undefined) return;
    runningSteps.add(group);
    const deadline = setTimeout(() => {
      results.errors.push(`${name}: killed, because it did not finish within ${deadlineMinutes} minutes`);
      killNow(-group);
    }, deadlineMinutes * 60_000);
    child.on('close', (code, signal) => {
      clearTimeout(deadline);
      runningSteps.delete(group);
      if (!isInterrupted) resolve(code ?? (signal === null ? 1 : 128));
    });
  });
}

/** Records leaked files and kernel objects as failures. Returns true if nothing has leaked. */
async function checkForLeaks(): Promise<boolean> {
  const objects = leakedKernelObjects(workDirectory);
  const files = readdirSync(scratch).filter((name) => name.startsWith('ruche'));
  // Leaked files are kept for inspection until the next run.
  if (files.length > 0) results.errors.push(`leaked files in ${scratch}: ${files.join(', ')}`);
  else await removeRun(workDirectory);
  if (objects.length > 0) results.errors.push(`leaked kernel objects: ${objects.join(', ')}`);
  return files.length === 0 && objects.length === 0;
}

function listTests(tests: readonly string[]): void {
  const row = (cost: number | string, name: string) => process.stdout.write(`${String(cost).padStart(11)}  ${name}\n`);
  row('CPU SECONDS', 'TEST');
  for (const test of tests) row(costOf(test, costs), test);
  row(totalCost(tests, costs), 'in total, by the estimates in test/costs.txt');
}

/** Returns the tests of a suite, or the file with this path. */
function testsNamed(name: string): string[] {
  if (allSuites.includes(name)) return testsOfSuite(name);
  const path = relative('.', name);
  if (isEndToEndFile(path) && path.endsWith('.test.ts') && existsSync(path)) return [path];
  if (testsOfSuite('unit').includes(path)) return [path];
  throw new Error(`"${name}" is neither a file of the full tier nor a suite; the suites are ${allSuites.join(', ')}`);
}

function readArguments() {
  try {
    const flag = { type: 'boolean', default: false } as const;
    const { values, positionals: names } = parseArgs({
      allowPositionals: true,
      options: {
        full: flag,
        gate: flag,
        base: { type: 'string' },
        soak: flag,
        vm: flag,
        list: flag,
        resume: flag,
        shard: { type: 'string' },
        'packaged-runc': flag,
        'debian-13': flag,
        'system-docker': flag,
      },
    });
    const usesOthersThan = (...allowed: string[]) =>
      names.length > 0 || Object.entries(values).some(([name, value]) => value !== false && !allowed.includes(name));
    if (!values.full && usesOthersThan()) throw new Error('this tier takes no arguments');
    if (values.vm && usesOthersThan('full', 'vm'))
      throw new Error('--vm takes no other arguments, and is not for the gate');
    const obstacle = values['packaged-runc'] && whyRuncIsUnavailable(ARCHITECTURE);
    if (obstacle) throw new Error(`cannot use --packaged-runc, because ${obstacle}`);
    if (values.gate && (values.soak || values.shard !== undefined || names.length > 0))
      throw new Error('the gate chooses its own tests; to choose others, use `npm run test:full`');
    if (values.base !== undefined && !values.gate) throw new Error('--base applies only to the gate');
    const changedFiles = values.gate ? changesOfBranch(values.base) : [];
    const tests = new Set((names.length > 0 ? names : defaultSuites(values)).flatMap(testsNamed));
    return {
      ...values,
      changedFiles,
      tests: [...tests],
      shard: values.shard === undefined ? undefined : parseShard(values.shard),
    };
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n\n${USAGE}`);
    return process.exit(2);
  }
}
