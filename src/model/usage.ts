import type { Instant } from '../base/index.ts';

/** Nodes sample their resource usage at multiples of this interval, so that samples of different nodes can be added. */
export const USAGE_INTERVAL_MS = 10_000;
/** The number of samples that a node retains, which covers one hour. */
export const MAX_USAGE_SAMPLES = 360;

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
  /** How long before the time of the query the sample was taken, in intervals. This is independent of clock skew. */
  readonly age: number;
  readonly values: readonly number[];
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
}

export interface UsageReport {
  /** The samples of the node, or the sums over the selected tasks, oldest first. */
  readonly points: readonly UsagePoint[];
  /** The latest sample of each selected task that is running, or of each service for a summary. */
  readonly latest: ReadonlyArray<UsagePoint & { readonly id: string }>;
}

/** Adds two lists of values element by element. */
export function addUsage(sum: readonly number[] | undefined, values: readonly number[]): readonly number[] {
  return sum === undefined ? values : values.map((value, at) => value + (sum[at] ?? 0));
}
