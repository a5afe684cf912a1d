/** One row of benchmark output. Times are in milliseconds, and rates are in 1/s or MB/s. */
export interface Result {
  readonly bench: string;
  readonly case: string;
  readonly unit: 'ms' | 'µs' | '1/s' | 'B' | 'MB' | 'MB/s' | 'objects' | 'requests' | 'events';
  readonly n: number;
  readonly min: number;
  readonly median: number;
  readonly p99: number;
  readonly max: number;
  /**
   * The median of the baseline: a physical limit or a comparable system, measured the same way and alternating with the
   * case.
   */
  readonly baseline?: number;
  /** The median of the ratios of each sample to its paired baseline sample. */
  readonly ratio?: number;
  /** The 90% confidence interval of `ratio`. */
  readonly interval?: readonly [low: number, high: number];
}

/** Returns the value below which `fraction` of the samples lie, by the nearest-rank method. */
export function percentile(samples: readonly number[], fraction: number): number {
  const sorted = samples.toSorted((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(sorted.length * fraction) - 1)] ?? Number.NaN;
}

export function median(samples: readonly number[]): number {
  const sorted = samples.toSorted((a, b) => a - b);
  const middle = Math.floor(sorted.length / 2);
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
}

/** The z-score of a two-sided 90% confidence interval. */
const Z_90 = 1.645;

/**
 * Returns the 90% confidence interval of the median, using order statistics and the normal approximation to the
 * binomial distribution. Returns undefined if there are too few samples.
 */
export function medianInterval(samples: readonly number[]): readonly [low: number, high: number] | undefined {
  const sorted = samples.toSorted((a, b) => a - b);
  const rank = Math.floor((samples.length - Z_90 * Math.sqrt(samples.length)) / 2);
  const [low, high] = [sorted[rank - 1], sorted[samples.length - rank]];
  return low === undefined || high === undefined ? undefined : [low, high];
}

/** Computes the statistics of a case. If `baseline` is given, it must have one paired sample for each of `samples`. */
export function summarize(
  name: { readonly bench: string; readonly case: string; readonly unit: Result['unit'] },
  samples: readonly number[],
  baseline?: readonly number[],
): Result {
  const result = {
    ...name,
    n: samples.length,
    min: round(Math.min(...samples)),
    median: round(median(samples)),
    p99: round(percentile(samples, 0.99)),
    max: round(Math.max(...samples)),
  };
  if (baseline === undefined) return result;
  const ratios = samples.map((sample, i) => sample / (baseline[i] ?? Number.NaN));
  const [low, high] = medianInterval(ratios) ?? [];
  return {
    ...result,
    baseline: round(median(baseline)),
    ratio: round(median(ratios)),
    ...(low !== undefined && high !== undefined && { interval: [round(low), round(high)] }),
  };
}

function round(value: number): number {
  return Number(value.toPrecision(4));
}
