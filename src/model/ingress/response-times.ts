// A histogram of response times. Unlike percentiles, its counts can be added up over nodes, services and time.

/** The upper bounds of the buckets in milliseconds, which are exclusive. Nodes store counts by position, so these cannot change. */
export const RESPONSE_TIME_BOUNDS_MS = [
  1, 2, 4, 7, 12, 20, 30, 45, 70, 100, 150, 220, 330, 500, 750, 1_100, 1_700, 2_500, 4_000, 7_000, 12_000, 25_000,
  60_000,
];

/** The last bucket has no upper bound. */
export const RESPONSE_TIME_BUCKETS = RESPONSE_TIME_BOUNDS_MS.length + 1;

export function responseTimeBucket(ms: number): number {
  const index = RESPONSE_TIME_BOUNDS_MS.findIndex((bound) => ms < bound);
  return index < 0 ? RESPONSE_TIME_BOUNDS_MS.length : index;
}

/**
 * Estimates a quantile in whole milliseconds by interpolating within its bucket, as Prometheus does.
 *
 * @param share For example, 0.5 for the median.
 * @returns At most one minute, or `undefined` if all counts are 0.
 */
export function responseTimeQuantile(counts: readonly number[], share: number): number | undefined {
  let rank = share * counts.reduce((total, count) => total + count, 0);
  for (const [index, count] of counts.entries()) {
    const lower = RESPONSE_TIME_BOUNDS_MS[index - 1] ?? 0;
    const upper = RESPONSE_TIME_BOUNDS_MS[index] ?? lower;
    if (count > 0 && rank <= count) return Math.round(lower + ((upper - lower) * rank) / count);
    rank -= count;
  }
  return undefined;
}
