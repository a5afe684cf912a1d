import { defaultPlan, drawScenario, playAll, runScenario } from '../../test/sim/index.ts';
import type { Bench, BenchOptions } from '../runner/bench.ts';
import { type Result, summarise } from '../runner/statistics.ts';

const SEEDS = 40;
const QUICK_SEEDS = 6;
/** Played and not counted: the first runs of a thread are those that the compiler learns from. */
const WARM_SEEDS = 4;

/** What the simulator plays in a second. A run is one thread's work: plans of the default size are to take a second at most. */
export const bench: Bench = {
  name: 'sim',
  about: `seeds of the default plan, ${defaultPlan.turmoilMs / 60_000} virtual minutes of trouble each`,
  async *run({ quick, host, only, progress, signal }: BenchOptions): AsyncIterable<Result> {
    if (host !== undefined) return;
    const seeds = quick ? QUICK_SEEDS : SEEDS;
    const wanted = (name: string) => only === undefined || name.includes(only);
    const result = (name: string, unit: Result['unit'], samples: readonly number[]) =>
      summarise({ bench: 'sim', case: name, unit }, samples);
    if (wanted('one thread')) {
      const { times, rates } = await onOneThread(seeds, progress, signal);
      if (signal.aborted) return;
      yield result('seed, one thread', 'ms', times);
      yield result('events, one thread', '1/s', rates);
    }
    if (!wanted('all threads')) return;
    const rate = await onAllThreads(seeds, progress, signal);
    if (!signal.aborted) yield result('events, all threads', '1/s', [rate]);
  },
};

async function onOneThread(seeds: number, progress: BenchOptions['progress'], signal: AbortSignal) {
  const times: number[] = [];
  const rates: number[] = [];
  for (let seed = 1; seed <= WARM_SEEDS + seeds && !signal.aborted; seed++) {
    progress(`seed ${seed}, one thread`);
    const scenario = drawScenario(defaultPlan, seed);
    const before = process.threadCpuUsage();
    const { events } = await runScenario({ scenario, signal });
    const { user, system } = process.threadCpuUsage(before);
    if (seed <= WARM_SEEDS) continue;
    times.push((user + system) / 1_000);
    rates.push(events / ((user + system) / 1e6));
  }
  return { times, rates };
}

/** Events in a second of real time, over all seeds, with the start of the threads. */
async function onAllThreads(seeds: number, progress: BenchOptions['progress'], signal: AbortSignal) {
  let events = 0;
  const began = performance.now();
  const jobs = Array.from({ length: seeds }, (_, at) => ({ kind: 'seed', seed: 1 + at }) as const);
  for await (const played of playAll(jobs, { plan: defaultPlan, signal })) {
    if (played.kind !== 'seed') continue;
    progress(`seed ${played.result.seed}, all threads`);
    events += played.result.events;
  }
  return events / ((performance.now() - began) / 1000);
}
