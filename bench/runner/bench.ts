import type { Result } from './statistics.ts';

export interface BenchOptions {
  /** The arguments after the name of the benchmark. */
  readonly args: readonly string[];
  /** Runs fewer cases and samples, so that the benchmark takes at most about a minute on two idle cores. */
  readonly quick: boolean;
  /** Runs only the cases whose name contains this string. */
  readonly only: string | undefined;
  /** Shows the current step on the terminal. */
  readonly progress: (text: string) => void;
  /** Aborted on the first interrupt. The benchmark must then stop the current case, clean up and return. */
  readonly signal: AbortSignal;
}

/**
 * A benchmark. It yields each result as soon as it is available, and cleans up even when it is interrupted or fails.
 */
export interface Bench {
  readonly name: string;
  readonly description: string;
  run(options: BenchOptions): AsyncIterable<Result>;
}

/** Returns the duration of one call, in milliseconds. */
export async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
}

/**
 * Measures a case and its baseline in pairs, after one unmeasured warm-up round of each. The order within a pair
 * alternates, so that neither side always runs with warmer caches.
 */
export async function alternate(
  rounds: number,
  pair: { readonly measure: () => Promise<number>; readonly baseline: () => Promise<number> },
  signal: AbortSignal,
): Promise<{ readonly samples: number[]; readonly baseline: number[] }> {
  const samples: number[] = [];
  const baseline: number[] = [];
  for (let round = -1; round < rounds && !signal.aborted; round++) {
    const baselineFirst = round % 2 === 0;
    const earlyBaseline = baselineFirst ? await pair.baseline() : undefined;
    const sample = await pair.measure();
    const baselineSample = earlyBaseline ?? (await pair.baseline());
    if (round >= 0) {
      samples.push(sample);
      baseline.push(baselineSample);
    }
  }
  return { samples, baseline };
}

/** Separates an argument such as `rounds=5` from the others. */
export function takeRounds(args: readonly string[], defaultRounds: number): { rounds: number; others: string[] } {
  const isRounds = (arg: string) => /^rounds=[1-9]\d*$/.test(arg);
  const given = args.findLast(isRounds)?.replace('rounds=', '');
  return { rounds: Number(given ?? defaultRounds), others: args.filter((arg) => !isRounds(arg)) };
}
