import type { Labels, Sample } from './text-format.ts';

/** The upper bounds of the buckets in seconds. They range from a fast disk write to the pull of a large image. */
const BOUNDS = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 20, 60, 300,
] as const;

/** The number of cells: the sum, one count per bucket, and the count above the highest bound. */
export const HISTOGRAM_CELLS = BOUNDS.length + 2;

/** A Prometheus histogram of durations, accumulated over the lifetime of the process. */
export class Histogram {
  readonly #sum: Float64Array;
  readonly #counts: Float64Array;

  /** `cells` may be in shared memory, with one thread writing and others reading. */
  constructor(cells: Float64Array = new Float64Array(HISTOGRAM_CELLS)) {
    this.#sum = cells.subarray(0, 1);
    this.#counts = cells.subarray(1, HISTOGRAM_CELLS);
  }

  observe(seconds: number): void {
    const bucket = BOUNDS.findIndex((bound) => seconds <= bound);
    add(this.#counts, bucket < 0 ? BOUNDS.length : bucket, 1);
    add(this.#sum, 0, seconds);
  }

  /** Returns the samples with cumulative bucket counts, as the Prometheus text format requires. */
  samples(labels: Labels = {}): Sample[] {
    let count = 0;
    const buckets = [...BOUNDS, '+Inf'].map((bound, index): Sample => {
      count += this.#counts[index] ?? 0;
      return { suffix: '_bucket', labels: { ...labels, le: String(bound) }, value: count };
    });
    const [sum = 0] = this.#sum;
    return [...buckets, { suffix: '_sum', labels, value: sum }, { suffix: '_count', labels, value: count }];
  }
}

function add(cells: Float64Array, index: number, amount: number): void {
  cells[index] = (cells[index] ?? 0) + amount;
}

/** Returns a stopwatch that records into the histogram. */
export function stopwatch(histogram: Histogram): () => () => void {
  return () => {
    const startedAt = performance.now();
    return () => histogram.observe((performance.now() - startedAt) / 1000);
  };
}
