import { HISTOGRAM_CELLS, Histogram } from './histogram.ts';

/**
 * Monitors writes to the Raft log: how long completed writes took, and how long the current write has been running.
 * Only one write runs at a time.
 *
 * The shared memory holds float64 values. The first is the start time of the current write in milliseconds, or 0. The
 * histogram cells follow.
 */
export class SyncMonitor {
  /** The Raft thread creates its own monitor on this buffer, so both threads see the same values. */
  readonly memory: SharedArrayBuffer;
  readonly latency: Histogram;
  readonly #since: Float64Array;

  constructor(memory = new SharedArrayBuffer(8 * (1 + HISTOGRAM_CELLS))) {
    const cells = new Float64Array(memory);
    this.memory = memory;
    this.latency = new Histogram(cells.subarray(1));
    this.#since = cells.subarray(0, 1);
  }

  /** Starts timing a write. Implements `Stopwatch`. */
  readonly time = (): (() => void) => {
    const startedAt = now();
    this.#since[0] = startedAt;
    return () => {
      this.#since[0] = 0;
      this.latency.observe((now() - startedAt) / 1000);
    };
  };

  /** How long the current write has been running, in milliseconds, or 0 if there is none. */
  get busyMs(): number {
    const [since = 0] = this.#since;
    return since === 0 ? 0 : now() - since;
  }
}

/** Returns a time that is comparable across threads. */
const now = (): number => performance.timeOrigin + performance.now();
