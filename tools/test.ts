// Runs one of the test tiers and prints a summary.
//
//   npm test            types, lint, unit tests, the bundle, some simulator seeds, and test/smoke
//   npm run test:full   the suites in test/e2e, the slow unit tests and more simulator runs
//   npm run soak        the same suites with ten times as many seeds, kills and random changes, and the game day
//   npm run test:vm     the packages on Debian in QEMU

import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { messageOf } from '../src/base/index.ts';
import { killNow } from '../src/os/index.ts';
import { LOGS_DIRECTORY } from '../test/support/daemon-logs.ts';
import { installReferenceEngine, requiresReferenceDocker } from '../test/support/reference-docker.ts';
import { isSoak } from '../test/support/tier.ts';
import { pureFolders } from '../test/tidy/rules.ts';
import { fetchRunc, whyRuncIsUnavailable, writeRunc } from './package/runc.ts';
import { canAffect, changesOfBranch, takeSnapshot } from './test-changes.ts';
import { REPORT_FILE, type TestReport } from './test-report.ts';
import { TestResults } from './test-results.ts';
import { createRunDirectory, leakedKernelObjects, removeAbandonedRuns, removeRun, sandboxed } from './test-run.ts';
import {
  clearPassed,
  e2eSuites,
  filesOfSuite,
  filesOfUnitSuite,
  markPassed,
  markStarted,
  passedAt,
  simulatorSuites,
  soakOnlySuites,
  suiteOfFile,
} from './test-suites.ts';

interface Step {
  readonly name: string;
  readonly command: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** Set if other steps run the same files on other platforms. */
  readonly platform?: string;
}

interface StepResult {
  readonly ok: boolean;
  /** The paths of the test files that have failed. */
  readonly failedFiles: readonly string[];
  readonly footer: string;
}

const USAGE = `Usage: npm test
       npm run test:full -- [OPTION...] [SUITE... | FILE...]
       npm run soak -- [OPTION...] [SUITE... | FILE...]
       npm run test:vm

  --list           list the suites and show which of them have passed
  --resume         skip the suites that have passed, unless a change since then can affect them
  --changed        skip the suites that the changes of this branch cannot affect
  --base COMMIT    the commit from which --changed starts (default: main)
  --packaged-runc  use the runc of Ruche's packages instead of this machine's
  --system-docker  use this machine's Docker Engine instead of version 26
`;

/** A step is killed after this time. The limits are generous, because they only end a step that hangs. */
const STEP_DEADLINE_MINUTES = { fast: 40, full: 300, soak: 600, vm: 90 };
/** If more files fail, load is not the likely cause, and repeating them one by one would take too long. */
const MAX_REPEATED_FILES = 15;
const PARENT_CHECK_INTERVAL_MS = 500;
/** The conventional exit status of an interrupted process. */
const EXIT_INTERRUPTED = 130;

const allSuites = [...e2eSuites, 'unit', ...simulatorSuites.keys()];
const defaultSuites = allSuites.filter((suite) => isSoak || !soakOnlySuites.includes(suite));
const options = readArguments();
if (options.list) {
  listSuites();
  process.exit(0);
}

const isLinux = process.platform === 'linux';
const isRoot = process.getuid?.() === 0;
const tier = options.full ? (isSoak ? 'soak' : 'full') : 'fast';
const deadlineMinutes = STEP_DEADLINE_MINUTES[options.vm ? 'vm' : tier];
await removeAbandonedRuns();
const workDirectory = await createRunDirectory();
/** The TMPDIR of all steps. Anything named `ruche*` that remains in it at the end has leaked. */
const scratch = join(workDirectory, 't');
mkdirSync(scratch);
// test-sandbox.sh mounts this directory.
if (options['packaged-runc']) writeRunc(await fetchRunc(), join(workDirectory, 'sbin'), '/usr/local/sbin');

const logsDirectory = resolve('dist/test-logs', new Date().toISOString().replaceAll(':', '-'));
const results = new TestResults();

/** The process group IDs of the running steps. */
const runningSteps = new Set<number>();
let isInterrupted = false;
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, interrupt);
// npm cannot forward SIGKILL, so the runner also stops when its parent is gone.
const parent = process.ppid;
setInterval(() => process.ppid === parent || interrupt(), PARENT_CHECK_INTERVAL_MS).unref();

if (options.vm) await runVmTier();
else if (options.files.length > 0) await runFiles();
else if (options.full) await runFullTier();
else await runFastTier();
process.stdout.write(`\nThe run took ${(performance.now() / 60_000).toFixed(1)} minutes.\n${results.summary()}`);
process.exitCode = results.failures.length === 0 ? 0 : 1;

async function interrupt(): Promise<void> {
  if (isInterrupted) return;
  isInterrupted = true;
  for (const group of runningSteps) killNow(-group);
  await removeRun(workDirectory);
  process.stderr.write('\nThe test run was interrupted.\n');
  process.exit(EXIT_INTERRUPTED);
}

async function runFastTier(): Promise<void> {
  // Simulations never wait, so they use the CPU time that the other unit tests leave. One worker runs all of their test
  // files, because each further one would load and optimize the same code again.
  const simulations = runInBackground([
    vitest('sim-tests', 'vitest.config.ts', ['--project=simulator', '--maxWorkers=1']),
  ]);
  await runInForeground({ name: 'types', command: ['node_modules/.bin/tsc', '-p', '.'] });
  await runInForeground({ name: 'web types', command: ['node_modules/.bin/tsc', '-p', 'web'] });
  await runInForeground({ name: 'lint', command: ['node_modules/.bin/biome', 'check', '--error-on-warnings', '.'] });
  await runInForeground(vitest('unit', 'vitest.config.ts', ['--project=unit', ...(isLinux ? [] : pureFolders)]));
  if (!isLinux)
    results.skippedSuites.push({ name: 'unit', reason: `requires Linux, except for ${pureFolders.join(', ')}` });
  const hasBundle = await buildBundle();
  process.stdout.write(await simulations);
  if (canRunOnKernel(['smoke'], hasBundle)) await runEndToEnd('smoke', ['test/smoke/']);
  await checkForLeaks();
  process.stdout.write(`\nThe ${defaultSuites.length} suites of the full tier run with \`npm run test:full\`.\n`);
}

async function runFullTier(): Promise<void> {
  const requested =
    options.suites.length === 0 ? defaultSuites : allSuites.filter((suite) => options.suites.includes(suite));
  const suites: string[] = [];
  for (const name of requested) {
    const reason = reasonToSkip(name);
    if (reason === undefined) suites.push(name);
    else results.skippedSuites.push({ name, reason });
  }
  markStarted(suites, takeSnapshot());

  const queue = [...simulatorSuites].flatMap(([name, args]) => (suites.includes(name) ? [simulation(name, args)] : []));
  if (suites.includes('unit'))
    queue.unshift(vitest('unit', 'vitest.config.ts', ['--maxWorkers=2', ...filesOfUnitSuite()]));
  const runners = [runInBackground(queue, markPassed), runInBackground(queue, markPassed)];
  const e2e = suites.filter((suite) => e2eSuites.includes(suite));
  if (e2e.length > 0 && canRunOnKernel(e2e, await buildBundle())) {
    // A simulation takes 50% longer next to the many short-lived processes of the end-to-end tests. Those tests
    // therefore start when one of the two runners is idle, and overlap only with the end of the last simulation.
    await Promise.race(runners);
    // All suites share one vitest run, so that its workers stay busy from one suite to the next.
    const folders = e2e.map((suite) => `test/e2e/${suite}/`);
    await runEndToEnd('e2e', folders);
    // The reporter has recorded the suites that passed without a repetition.
    for (const suite of e2e)
      if (filesOfSuite(suite).every((file) => results.hasPassed(relative('.', file)))) markPassed(suite);
  }
  for (const output of await Promise.all(runners)) process.stdout.write(output);
  // A leak cannot be attributed to one suite, so `--resume` has to repeat all of them.
  if (!(await checkForLeaks())) clearPassed(e2e);
}

function reasonToSkip(suite: string): string | undefined {
  if (options.changes?.every((file) => !canAffect(file, suite)))
    return `no change since ${options.base} can affect it (--changed)`;
  const commit = options.resume ? passedAt(suite) : undefined;
  return commit && `passed at ${commit.slice(0, 8)}, and no change since then can affect it (--resume)`;
}

/** Runs end-to-end tests, and then each failed file once more, alone. */
async function runEndToEnd(name: string, filters: readonly string[]): Promise<void> {
  if (options.full && !options['system-docker']) await useReferenceEngine();
  const { failedFiles } = await runInForeground(endToEnd(name, filters));
  if (failedFiles.length > MAX_REPEATED_FILES) {
    process.stdout.write(`More than ${MAX_REPEATED_FILES} files have failed, so they are not repeated.\n`);
    return;
  }
  // A file with random input would get other input, and its success would hide what the first run has found.
  const repeatable = failedFiles.filter((file) => !/'fast-check'|env\.SEED/.test(readFileSync(file, 'utf8')));
  for (const [index, file] of repeatable.entries())
    await runInForeground(endToEnd(`${name}-repeat-${index + 1}`, [file]));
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

async function runFiles(): Promise<void> {
  // Otherwise, `--resume` would skip a suite in which one of these files fails.
  clearPassed(options.files.flatMap((file) => suiteOfFile(resolve(file)) ?? []));
  if (canRunOnKernel(options.files, await buildBundle())) await runEndToEnd('e2e', options.files);
  await checkForLeaks();
}

async function runVmTier(): Promise<void> {
  if (!isRoot || process.arch !== 'x64') results.errors.push('vm: requires root on an x86-64 machine');
  else if (await buildBundle())
    for (const DEBIAN_SUITE of (process.env.DEBIAN_SUITE ?? 'bookworm,trixie').split(',')) {
      const { name, command } = vitest(`vm-${DEBIAN_SUITE}`, 'test/vm/vitest.config.ts', [], 'verbose');
      await runInForeground({
        name,
        command: sandboxed(workDirectory, command),
        env: { DEBIAN_SUITE },
        platform: DEBIAN_SUITE,
      });
    }
  await checkForLeaks();
}

async function buildBundle(): Promise<boolean> {
  const { ok } = await runInForeground({
    name: 'bundle',
    command: [process.execPath, 'tools/build.ts', '--if-changed'],
  });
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
  return { name, command: sandboxed(workDirectory, command), env: { [LOGS_DIRECTORY]: join(logsDirectory, name) } };
}

/** Uses one thread, because every thread compiles the code again and the other CPUs are already busy. */
function simulation(name: string, args: string): Step {
  const program = [process.execPath, '--single-threaded-gc', '--enable-source-maps', 'tools/sim.ts'];
  return { name, command: [...program, '--no-shrink', '--threads', '1', ...args.split(' ')] };
}

/** Runs a step with its output on the terminal. */
async function runInForeground(step: Step): Promise<StepResult> {
  process.stdout.write(`\n=== ${step.name}\n`);
  const result = await runStep(step, 'inherit');
  process.stdout.write(result.footer);
  return result;
}

/** Takes steps from `queue`, which several callers may share, until it is empty. Returns their output. */
async function runInBackground(queue: Step[], onPassed?: (name: string) => void): Promise<string> {
  let output = '';
  for (let step = queue.shift(); step !== undefined; step = queue.shift()) {
    process.stdout.write(`=== ${step.name}: started in the background\n`);
    const file = join(workDirectory, `${step.name}.txt`);
    const { ok, footer } = await runStep(step, openSync(file, 'w'));
    if (ok) onPassed?.(step.name);
    output += `\n=== ${step.name}\n${readFileSync(file, 'utf8')}${footer}`;
  }
  return output;
}

/** Runs a step and adds it to the results. */
async function runStep(step: Step, output: number | 'inherit'): Promise<StepResult> {
  const { name } = step;
  const reportFile = join(workDirectory, `${name}.json`);
  const startedAt = performance.now();
  const status = await spawnStep(step, reportFile, output);
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
  const ok = status === 0;
  const report: TestReport = existsSync(reportFile)
    ? JSON.parse(readFileSync(reportFile, 'utf8'))
    : { files: [], errors: [] };
  if (ok && report.files.length === 0) results.passedSteps++;
  for (const file of report.files) results.addFile(file, step.platform);
  results.errors.push(...report.errors.map((error) => `${name}: ${error}`));
  const failedFiles = report.files.filter((file) => file.failures.length > 0).map(({ path }) => path);
  const isExplained = failedFiles.length > 0 || report.errors.length > 0;
  if (!ok && !isExplained) results.errors.push(`${name}: exit status ${status}; see its output above`);
  return { ok, failedFiles, footer: `=== ${name}: ${ok ? 'ok' : `failed (exit status ${status})`} in ${seconds} s\n` };
}

/** Resolves with the step's exit status. It never resolves after an interruption, so that no further step starts. */
function spawnStep({ name, command, env }: Step, reportFile: string, output: number | 'inherit'): Promise<number> {
  return new Promise((resolve, reject) => {
    // The kernel kills the step if the runner is killed.
    const [program = '', ...args] = isLinux ? ['setpriv', '--pdeathsig', 'KILL', ...command] : command;
    const child = spawn(program, args, {
      detached: true,
      stdio: ['ignore', output, output],
      env: {
        ...process.env,
        TMPDIR: scratch,
        RUCHE_TEST_TIER: tier,
        // vitest writes color codes to files and pipes too.
        ...(!process.stdout.isTTY && { NO_COLOR: '1', FORCE_COLOR: undefined }),
        // The tests trust only their own CAs, and Node.js would read these certificates at every start.
        NODE_EXTRA_CA_CERTS: undefined,
        // `succeedOnline` restores them, because npm may need them to reach a mirror or a proxy.
        RUCHE_TEST_HOST_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS,
        // All CPUs are busy, so additional garbage collector threads would only wait for each other.
        NODE_OPTIONS: `--v8-pool-size=1 ${process.env.NODE_OPTIONS ?? ''}`,
        // The tests start hundreds of daemons. The systemd unit uses a compile cache too.
        NODE_COMPILE_CACHE: join(workDirectory, 'compiled'),
        [REPORT_FILE]: reportFile,
        ...env,
      },
    });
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

function listSuites(): void {
  for (const suite of allSuites) {
    const content = describeSuite(suite);
    const commit = passedAt(suite);
    const state = commit === undefined ? '-' : `passed at ${commit.slice(0, 8)}`;
    const note = defaultSuites.includes(suite) ? '' : ' (only by name, or in the soak tier)';
    process.stdout.write(`${suite.padEnd(20)}${state.padEnd(20)}${content}${note}\n`);
  }
}

function describeSuite(suite: string): string {
  if (suite === 'unit') return 'the unit tests that the fast tier omits or shortens';
  const args = simulatorSuites.get(suite);
  return args === undefined ? `test/e2e/${suite}/` : `npm run sim -- ${args}`;
}

function readArguments() {
  try {
    const flag = { type: 'boolean', default: false } as const;
    const { values, positionals: suites } = parseArgs({
      allowPositionals: true,
      options: {
        full: flag,
        vm: flag,
        list: flag,
        resume: flag,
        changed: flag,
        base: { type: 'string' },
        'packaged-runc': flag,
        'system-docker': flag,
      },
    });
    if (
      !values.full &&
      (values.list || values.resume || values.changed || values['packaged-runc'] || suites.length > 0)
    )
      throw new Error('this tier takes no arguments');
    const obstacle = values['packaged-runc'] && whyRuncIsUnavailable(process.arch === 'x64' ? 'amd64' : 'arm64');
    if (obstacle) throw new Error(`cannot use --packaged-runc, because ${obstacle}`);
    if (values.base !== undefined && !values.changed) throw new Error('--base requires --changed');
    const { base = 'main' } = values;
    const common = { ...values, base, changes: values.changed ? changesOfBranch(base) : undefined };
    if (suites.length > 0 && suites.every((name) => name.endsWith('.test.ts') && existsSync(name))) {
      if (values.changed || values.resume) throw new Error('--changed and --resume select suites, not files');
      return { ...common, suites: [] as string[], files: suites };
    }
    const unknown = suites.find((suite) => !allSuites.includes(suite));
    if (unknown !== undefined) throw new Error(`unknown suite "${unknown}"; the suites are ${allSuites.join(', ')}`);
    return { ...common, suites, files: [] };
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n\n${USAGE}`);
    return process.exit(2);
  }
}
