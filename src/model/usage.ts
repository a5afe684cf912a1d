import type { Instant } from '../base/index.ts';

/** Nodes sample their resource usage at multiples of this interval, so that samples of different nodes can be added. */
export const USAGE_INTERVAL_MS = 10_000;
/** The number of samples that a node retains, which covers one hour. */
export const MAX_USAGE_SAMPLES = 360;
/** Nodes also store the means of their samples over periods of this length, for `MAX_USAGE_WINDOW_MS`. */
export const USAGE_BUCKET_MS = 300_000;
export const MAX_USAGE_WINDOW_MS = 7 * 86_400_000;
/** The periods for which a query can request means. With the longest, a week has at most `MAX_USAGE_SAMPLES` points. */
export const usageSteps = [USAGE_BUCKET_MS, 6 * USAGE_BUCKET_MS] as const;

/** The order of the values in a `UsagePoint` of tasks. Rates are in bytes per second. */
export const taskUsageFields = [
  'NanoCPUs',
  'MemoryBytes',
  'NetworkReceiveRate',
  'NetworkTransmitRate',
  'DiskReadRate',
  'DiskWriteRate',
] as const;
/** The order of the values in a `UsagePoint` of a node. */
export const nodeUsageFields = [
  'NanoCPUs',
  'TotalNanoCPUs',
  'MemoryBytes',
  'TotalMemoryBytes',
  'DiskBytes',
  'TotalDiskBytes',
] as const;

export interface UsagePoint {
  /** How long before the time of the query the sample was taken, in intervals or steps. It is independent of clock skew. */
  readonly age: number;
  readonly values: readonly number[];
  /** The samples of which a step's values are the means: a number for each of its buckets, with a bit for each interval. */
  readonly slots?: readonly number[];
}

/** Selects samples of one node. */
export interface UsageQuery {
  /** `summary` selects the node's latest sample only, and adds up its tasks by service. */
  readonly kind: 'summary' | 'node' | 'service' | 'task';
  /** The ID of the service or task. */
  readonly id: string;
  readonly maxAge: number;
  /** The multiple of the interval from which ages are counted, by the caller's clock. */
  readonly origin: Instant;
  /** Selects the means of a node or a service instead of samples. Ages are then in steps, and `origin` starts a step. */
  readonly stepMs?: number;
}

export interface UsageReport {
  /** The samples of the node, or the sums over the selected tasks, oldest first. */
  readonly points: readonly UsagePoint[];
  /** The latest sample of each selected task that is running, or of each service for a summary. */
  readonly latest: ReadonlyArray<UsagePoint & { readonly id: string }>;
  /** Repeats the step of the query. */
  readonly stepMs?: number;
}

/** Adds two lists of values element by element. */
export function addUsage(sum: readonly number[] | undefined, values: readonly number[]): readonly number[] {
  return sum === undefined ? values : values.map((value, at) => value + (sum[at] ?? 0));
}

/** Returns the number of samples in the `slots` of a point. */
export function countSamples(slots: readonly number[]): number {
  let count = 0;
  // Each iteration clears the lowest bit that is set.
  for (const bucket of slots) for (let bits = bucket; bits !== 0; bits &= bits - 1) count++;
  return count;
}

/**
 * Combines the points of each age, and returns them oldest first. The result is the mean of the total usage, over the
 * intervals in which any of the points has a sample. The usage of two replicas is therefore added, but that of a task and
 * its later replacement is not. Points without `slots` are single samples, which are simply added.
 */
export function meanUsage(points: readonly UsagePoint[]): UsagePoint[] {
  const combined = Array.from(
    Map.groupBy(points, ({ age }) => age),
    ([age, parts]) => {
      const union: number[] = [];
      let total: readonly number[] | undefined;
      for (const { values, slots = [1] } of parts) {
        for (const [index, bits] of slots.entries()) union[index] = (union[index] ?? 0) | bits;
        const weight = countSamples(slots);
        const weighted = values.map((value) => value * weight);
        total = addUsage(total, weighted);
      }
      const count = Math.max(1, countSamples(union));
      return { age, values: (total ?? []).map((value) => Math.round(value / count)), slots: union };
    },
  );
  return combined.sort((a, b) => b.age - a.age);
}
