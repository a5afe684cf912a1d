// What `npm test` runs after the set-up: types, lint, unit tests, simulations, bundle, and, as root, the tests on the real kernel and engines.
import { spawn } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { FULL_SIZE, LONG } from '../test/support/long.ts';
import { oursInKernel } from './ours-in-kernel.ts';
import { REPORT_FILE, type TestReport } from './test-report.ts';

interface Step {
  readonly name: string;
  readonly command: readonly string[];
  /** Where `test-report.ts` writes. */
  readonly report?: string;
}

/** `npm run test:all`. */
const playsAll = parseArgs({ options: { all: { type: 'boolean', default: false } } }).values.all;

const reports = mkdtempSync(join(tmpdir(), 'ruche-test-'));
// Some daemons are tried as another user, who is to reach his files.
chmodSync(reports, 0o755);
/** Where the steps make their temporary files: what of ours is there at the end was left behind. */
const scratch = join(reports, 't');
mkdirSync(scratch);
/** What the daemons and tools compile is kept from start to start, as the service's unit has it: there are hundreds of starts. */
const compiled = join(reports, 'compiled');
const isRoot = process.getuid?.() === 0;

function vitest(name: string, config: string, more: readonly string[] = []): Step {
  const report = join(reports, `${name}.json`);
  const reporters = ['--reporter=default', '--reporter=./tools/test-report.ts'];
  return { name, command: ['node_modules/.bin/vitest', 'run', '--config', config, ...reporters, ...more], report };
}

/** Whole clusters on virtual time: enough to reach every fault and rare branch. */
const SEEDS = '200';
/** The same with managers that also lose each other; such a seed takes twice as long, or longer. */
const CLUSTER_SEEDS = playsAll ? '200' : '60';

/** With one thread, for each compiles everything for itself; and all processors are busy, so that V8 gets none for garbage. */
function simulation(name: string, ...what: readonly string[]): Step {
  const program = [process.execPath, '--single-threaded-gc', '--enable-source-maps', 'tools/sim.ts'];
  return { name, command: [...program, '--no-shrink', '--threads', '1', ...what] };
}

const plans: readonly Step[] = [
  simulation('sim', '--seeds', SEEDS, '--require-coverage'),
  simulation('sim of managers', '--seeds', CLUSTER_SEEDS, '--managers', '3', '--require-coverage'),
];
/** The unit tests play them at a tenth of their size. */
const largePlans = ['join-storm', 'retained-tasks'].map((plan) => simulation(plan, '--plan', plan, '--seeds', '3'));
/** Those that have not begun, the longest first. */
const simulations = [
  ...(playsAll ? plans.toReversed() : plans),
  simulation('self-test', '--self-test'),
  ...(playsAll ? largePlans : []),
];

const checks: Step[] = [
  { name: 'types', command: ['node_modules/.bin/tsc', '-p', '.'] },
  { name: 'lint', command: ['node_modules/.bin/biome', 'check', '--error-on-warnings', '.'] },
  vitest('unit', 'vitest.config.ts'),
  { name: 'bundle', command: [process.execPath, 'tools/build.ts'] },
];

const counts = { passed: 0, failed: 0 };
/** What failed and why: told once more at the end, where whoever has only the end of a long output finds it. */
const failures: string[] = [];
const inKernelBefore = isRoot ? oursInKernel() : new Set();
const simulated = [simulate()];
for (const step of checks) await playAloud(step);
simulated.push(simulate());
// Among the short-lived processes of the tests on the kernel a simulation takes half as long again: only the end of the last one meets them.
await Promise.race(simulated);
if (isRoot) await playAloud(vitest('e2e', 'vitest.e2e.config.ts', playsAll ? [] : [`--tags-filter=!${LONG.name}`]));
for (const told of await Promise.all(simulated)) process.stdout.write(told);
const left = readdirSync(scratch).filter((name) => name.startsWith('ruche'));
if (left.length > 0) {
  failures.push(`left behind in ${scratch}: ${left.join(', ')}`);
  counts.failed++;
}
const leftInKernel = isRoot ? [...oursInKernel().difference(inKernelBefore)] : [];
if (leftInKernel.length > 0) {
  failures.push(`left behind in the kernel: ${leftInKernel.join(', ')}`);
  counts.failed++;
}
if (!isRoot) process.stdout.write('\nTests on the kernel and the engines were left out: they need root.\n');
else if (!playsAll) process.stdout.write(`\n${LONG.description}\n`);
// What was left behind is kept to be looked at; it may also be in use.
if (left.length === 0) rmSync(reports, { recursive: true });
for (const failure of failures) process.stdout.write(`\nFAILED ${failure}\n`);
process.stdout.write(`\n${counts.passed} passed, ${counts.failed} failed\n`);
process.exitCode = counts.failed === 0 ? 0 : 1;

/** Runs a step and counts it; gives the line that ends it. */
async function play(step: Step, output: number | 'inherit'): Promise<string> {
  const startedAt = performance.now();
  const status = await run(step, output);
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
  count(step, status);
  return `=== ${step.name}: ${status === 0 ? 'ok' : `failed (status ${status})`} in ${seconds} s\n`;
}

async function playAloud(step: Step): Promise<void> {
  process.stdout.write(`\n=== ${step.name}\n`);
  process.stdout.write(await play(step, 'inherit'));
}

/** Plays one simulation after the other until none is left to begin; gives what they said. */
async function simulate(): Promise<string> {
  let told = '';
  for (let step = simulations.shift(); step !== undefined; step = simulations.shift()) {
    const file = join(reports, `${step.name}.txt`);
    const end = await play(step, openSync(file, 'w'));
    told += `\n=== ${step.name}\n${readFileSync(file, 'utf8')}${end}`;
  }
  return told;
}

function run({ command, report }: Step, output: number | 'inherit'): Promise<number> {
  const [program = '', ...args] = command;
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, {
      stdio: ['ignore', output, output],
      env: {
        ...process.env,
        TMPDIR: scratch,
        // Tests trust no authority but their own, and each start would read those of the machine.
        NODE_EXTRA_CA_CERTS: undefined,
        // All processors are busy: more threads for garbage wait for each other.
        NODE_OPTIONS: `--v8-pool-size=1 ${process.env.NODE_OPTIONS ?? ''}`,
        NODE_COMPILE_CACHE: compiled,
        ...(playsAll && { [FULL_SIZE]: '1' }),
        ...(report !== undefined && { [REPORT_FILE]: report }),
      },
    });
    child.on('error', reject);
    child.on('close', (code, signal) => resolve(code ?? (signal === null ? 1 : 128)));
  });
}

function count(step: Step, status: number): void {
  if (step.report === undefined || !existsSync(step.report)) {
    counts[status === 0 ? 'passed' : 'failed']++;
    if (status !== 0) failures.push(`${step.name}: status ${status}`);
    return;
  }
  const { passed, failures: told }: TestReport = JSON.parse(readFileSync(step.report, 'utf8'));
  counts.passed += passed;
  if (status === 0) return;
  const all = told.length > 0 ? told : [`status ${status}, though no test failed: see above`];
  counts.failed += all.length;
  failures.push(...all.map((one) => `${step.name}: ${one}`));
}
