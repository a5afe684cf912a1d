/** Implements `npm run explore`. See docs/design/explorer.md. */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { nanosToMs, parseDuration } from '../../src/model/index.ts';
import type { Result } from './episode.ts';
import { formatEpisode, kindOf } from './report.ts';
import { pairNames, scenarioOf } from './scenario.ts';
import { startWorker } from './simulated/start-worker.ts';

const USAGE = `Usage: npm run explore -- [options] [scenario...]

Plays random sequences of a user's commands, and checks the rules after each one.

  scenario            a seed, or two actions: "rotate,rollback" in turn, or "rotate+rollback" at once
  --simulated         use simulated clusters instead of a lab
  --pairs             play every ordered pair of the main actions (with --seed, on other projects)
  --seed N            the first seed (default: 1)
  --duration TIME     how long to start new sequences (default: 10m)
  --store NAME        the store in a lab: busybox (default) or postgres
  --jobs N            the number of simulations at a time (default: one for each CPU)
  --verbose           print every command with its output
  --trace             print the events inside a simulated cluster
`;

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    simulated: { type: 'boolean', default: false },
    pairs: { type: 'boolean', default: false },
    seed: { type: 'string' },
    duration: { type: 'string' },
    store: { type: 'string' },
    jobs: { type: 'string' },
    verbose: { type: 'boolean', default: false },
    trace: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});

function wholeNumber(option: string, text: string): number {
  if (!/^\d+$/.test(text)) throw new Error(`--${option} must be a whole number`);
  return Number(text);
}

function rejectUnusedOptions(): void {
  const { simulated, store, jobs, trace, pairs, seed, duration } = flags;
  if (simulated && store) throw new Error('--store needs a lab, so leave out --simulated');
  if (!simulated && (jobs || trace)) throw new Error('--jobs and --trace need --simulated');
  if (pairs && duration) throw new Error('--pairs plays all pairs, so it takes no --duration');
  if (positionals.length > 0 && (pairs || seed || duration))
    throw new Error('named scenarios take no --pairs, --seed or --duration');
}

function* scenarioNames(): Generator<string> {
  if (positionals.length > 0) return yield* positionals;
  if (flags.pairs) return yield* pairNames().map((name) => (flags.seed ? `${name}@${flags.seed}` : name));
  const duration = parseDuration(flags.duration ?? '10m');
  if (duration === undefined) throw new Error('--duration must be a time, such as 10m');
  const endsAt = performance.now() + nanosToMs(duration);
  for (let seed = wholeNumber('seed', flags.seed ?? '1'); performance.now() < endsAt; seed++) yield String(seed);
}

/** The names of the failed scenarios, by their kind. Only the first of each kind is printed. */
const failures = new Map<string, string[]>();
const totals = { scenarios: 0, commands: 0 };

async function record(name: string, result: Result, shrink: () => Promise<Result>): Promise<void> {
  totals.scenarios++;
  totals.commands += result.commandCount;
  if (flags.verbose) console.log(`\n=== ${name}\n${formatEpisode(result, true)}`);
  else if (totals.scenarios % 50 === 0) console.log(`${totals.scenarios} scenarios, ${failures.size} kinds of failure`);
  if (result.violation === undefined) return;
  const isFirst = failures.getOrInsert(kindOf(result), []).push(name) === 1;
  if (isFirst && !flags.verbose) console.log(`\n=== ${name}\n${formatEpisode(await shrink(), false)}`);
}

async function simulateAll(names: Iterator<string> & Iterable<string>): Promise<void> {
  using worker = startWorker();
  for (const name of names) {
    const request = { name, shrinks: false, traces: flags.trace };
    await record(name, await worker.play(request), () => worker.play({ ...request, shrinks: true }));
  }
}

async function playInLab(names: Iterable<string>): Promise<void> {
  const { store = 'busybox' } = flags;
  if (store !== 'busybox' && store !== 'postgres') throw new Error('--store must be busybox or postgres');
  const { LabCluster } = await import('./lab/cluster.ts');
  await using lab = await LabCluster.start(store);
  for (const name of names) {
    const result = await lab.play(scenarioOf(name));
    await record(name, result, async () => result);
  }
}

if (flags.help) console.log(USAGE);
else {
  rejectUnusedOptions();
  const names = scenarioNames();
  const jobs = Math.min(
    wholeNumber('jobs', flags.jobs ?? String(availableParallelism())),
    positionals.length || Number.POSITIVE_INFINITY,
  );
  if (flags.simulated) await Promise.all(Array.from({ length: jobs }, () => simulateAll(names)));
  else await playInLab(names);

  const rate = Math.round(totals.commands / (performance.now() / 60_000));
  console.log(`\n${totals.scenarios} scenarios, ${totals.commands} commands, ${rate} commands a minute`);
  for (const [kind, failed] of failures)
    console.log(`FAILED ${failed.length} times: ${kind}\n  ${failed.slice(0, 8).join(' ')}`);
  process.exitCode = failures.size > 0 ? 1 : 0;
}
