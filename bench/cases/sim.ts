import { defaultPlan, generateScenario, runJobs, runScenario } from '../../test/sim/index.ts';
import type { Bench, BenchOptions } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const SEEDS = 40;
const QUICK_SEEDS = 6;
/** Unmeasured seeds that let V8 optimize the hot code first. */
const WARM_UP_SEEDS = 4;

/**
 * Measures simulator throughput. Each run uses one thread, and a plan of the default size should take at most one
 * second.
 */
export const bench: Bench = {
  name: 'sim',
  description: `seeds of the default plan, each with ${defaultPlan.faultPhaseMs / 60_000} virtual minutes of fault injection`,
  async *run({ quick, only, progress, signal }: BenchOptions): AsyncIterable<Result> {
    const seeds = quick ? QUICK_SEEDS : SEEDS;
    const isSelected = (name: string) => only === undefined || name.includes(only);
    const result = (name: string, unit: Result['unit'], samples: readonly number[]) =>
      summarize({ bench: 'sim', case: name, unit }, samples);
    if (isSelected('one thread')) {
      const { times, rates } = await onOneThread(seeds, progress, signal);
      if (signal.aborted) return;
      yield result('seed, one thread', 'ms', times);
      yield result('events, one thread', '1/s', rates);
    }
    if (!isSelected('all threads')) return;
    const rate = await onAllThreads(seeds, progress, signal);
    if (!signal.aborted) yield result('events, all threads', '1/s', [rate]);
  },
};

async function onOneThread(seeds: number, progress: BenchOptions['progress'], signal: AbortSignal) {
  const times: number[] = [];
  const rates: number[] = [];
  for (let seed = 1; seed <= WARM_UP_SEEDS + seeds && !signal.aborted; seed++) {
    progress(`seed ${seed}, one thread`);
    const scenario = generateScenario(defaultPlan, seed);
    const before = process.threadCpuUsage();
    const { events } = await runScenario({ scenario, signal });
    const { user, system } = process.threadCpuUsage(before);
    if (seed <= WARM_UP_SEEDS) continue;
    times.push((user + system) / 1_000);
    rates.push(events / ((user + system) / 1e6));
  }
  return { times, rates };
}

/** Returns events per second of wall-clock time over all seeds, including thread startup. */
async function onAllThreads(seeds: number, progress: BenchOptions['progress'], signal: AbortSignal) {
  let events = 0;
  const startedAt = performance.now();
  const jobs = Array.from({ length: seeds }, (_, at) => ({ kind: 'seed', seed: 1 + at }) as const);
  for await (const outcome of runJobs(jobs, { plan: defaultPlan, signal })) {
    if (outcome.kind !== 'seed') continue;
    progress(`seed ${outcome.result.seed}, all threads`);
    events += outcome.result.events;
  }
  return events / ((performance.now() - startedAt) / 1000);
}
