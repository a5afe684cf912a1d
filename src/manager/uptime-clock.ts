import type { Cancel, Clock, Instant } from '../base/index.ts';

/** The interval at which the clock is sampled. */
const SAMPLE_MS = 500;

/** The most time that counts between two samples. Any excess is attributed to the process being suspended. */
const MAX_STEP_MS = 1_000;

/**
 * Measures the time during which this process was actually running. While the process or its host is suspended, it
 * cannot read heartbeats, so that time must not count toward timeouts for other nodes.
 */
export class UptimeClock {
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
