import type { Cancel, Clock, Instant } from '../base/index.ts';

/** How often the clock is read, ms. */
const SAMPLE_MS = 500;

/** Most that counts between two readings, ms: the process stood still for the rest. */
const MAX_STEP_MS = 1_000;

/**
 * Time in which this process ran. While it is stopped, or its machine is, it hears of nobody: what others say meanwhile is read after it goes
 * on, and until then they must not be taken for silent.
 */
export class AwakeTime {
  readonly #clock: Clock;
  #time: Instant = 0;
  #readAt: Instant;
  #cancel: Cancel = () => undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#readAt = clock.now();
    this.#sample();
  }

  now(): Instant {
    const now = this.#clock.now();
    this.#time += Math.min(Math.max(0, now - this.#readAt), MAX_STEP_MS);
    this.#readAt = now;
    return this.#time;
  }

  stop(): void {
    this.#cancel();
  }

  #sample(): void {
    this.now();
    this.#cancel = this.#clock.after(SAMPLE_MS, () => this.#sample());
  }
}
