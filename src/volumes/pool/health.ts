import { type Clock, sleep } from '../../base/index.ts';
import { POOL_TIMEOUT_MS, type PoolHealth } from '../../model/index.ts';

const PROBE_INTERVAL_MS = 1_000;

export interface PoolHealthOptions {
  readonly clock: Clock;
  /** Writes to the pool's disk. Resolves to whether the disk has failed the write, and never rejects. It can hang. */
  readonly hasWriteFailed: () => Promise<boolean>;
  /** Returns how many I/O errors and corruptions the pool has ever counted, or `undefined` if that is unknown. */
  readonly countErrors: () => Promise<number | undefined>;
}

/** Detects that the disk under a volume pool has failed, or is about to. The simulator runs it too. See docs/design/standby.md. */
export class PoolHealthMonitor {
  readonly #options: PoolHealthOptions;
  readonly #listeners = new Set<() => void>();
  #health: PoolHealth | undefined;
  #isProbing = false;
  /**
   * The intervals since the start of the first write that has not succeeded. Counting them, instead of reading the clock,
   * keeps a pause of the daemon from looking like a disk that hangs.
   */
  #badIntervals = 0;
  #hasFailed = false;
  /** The lowest error count that this process has seen. The counters are persistent, so these errors can be years old. */
  #oldErrors = Number.POSITIVE_INFINITY;
  #hasNewErrors = false;

  constructor(options: PoolHealthOptions) {
    this.#options = options;
  }

  get health(): PoolHealth | undefined {
    return this.#health;
  }

  /** Calls `listener` after each change of `health`, until the result is called. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Probes the pool once a second, until the signal aborts. It does not wait for a probe that hangs. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      if (!this.#isProbing) void this.#probe();
      await sleep(this.#options.clock, PROBE_INTERVAL_MS, signal);
      if (this.#isProbing || this.#hasFailed) this.#badIntervals++;
      this.#update();
    }
  }

  async #probe(): Promise<void> {
    const { hasWriteFailed, countErrors } = this.#options;
    this.#isProbing = true;
    const errors = await countErrors();
    this.#hasFailed = await hasWriteFailed();
    this.#isProbing = false;
    if (this.#hasFailed) return;

    // Only a pool that still works counts as failing. Its volumes are moved away, which a dead one could not complete.
    this.#badIntervals = 0;
    if (errors === undefined) return;
    this.#oldErrors = Math.min(this.#oldErrors, errors);
    this.#hasNewErrors = errors > this.#oldErrors;
  }

  #update(): void {
    const isDead = this.#badIntervals * PROBE_INTERVAL_MS >= POOL_TIMEOUT_MS;
    const whileWorking = this.#hasNewErrors ? 'failing' : undefined;
    const health = isDead ? 'dead' : whileWorking;
    if (health === this.#health) return;
    this.#health = health;
    for (const listener of this.#listeners) listener();
  }
}
