import type { Cancel, Clock, Instant } from '../base/index.ts';

/** The interval at which the leader samples its clock. Time beyond `MAX_STEP_MS` is caught up gradually. */
const SAMPLE_MS = 1_000;

/** The most that one sample advances store time. A larger step means that the host was suspended or its clock set. */
const MAX_STEP_MS = 5_000;

/**
 * The maximum fraction by which store time runs faster or slower than the clock while slewing. Heartbeats tolerate
 * this, because their timeout is three periods.
 */
const SLEW = 0.5;

/**
 * The largest gap that a new leader closes immediately: one year. Hosts can be off for months, but a longer gap more
 * likely means a wrong clock, so it is slewed.
 */
const MAX_START_JUMP_MS = 365 * 24 * 3_600_000;

/**
 * Provides store time, the timestamp that the leader puts in its proposals. Store time never goes backward, continues
 * across leaders, and slews toward the leader's clock.
 *
 * A new leader first jumps forward to its own clock, because store time did not advance while there was no leader.
 * After that, no clock step can make deadlines expire early. On followers, store time is that of the last applied entry
 * plus the time elapsed since, so their clock offsets have no effect.
 */
export class StoreClock {
  readonly #clock: Clock;
  /** Returns the store time of the last applied entry. */
  readonly #applied: () => Instant;
  #time: Instant = 0;
  #readAt: Instant = 0;
  #cancel: Cancel | undefined;

  constructor(clock: Clock, applied: () => Instant) {
    this.#clock = clock;
    this.#applied = applied;
  }

  start(): void {
    this.stop();
    const applied = this.#applied();
    const clock = this.#clock.now();
    const canJump = applied === 0 || clock - applied <= MAX_START_JUMP_MS;
    this.#time = canJump ? Math.max(applied, clock) : applied;
    this.#readAt = clock;
    this.#sample();
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /** Resynchronizes a follower's store time with the entry that was just applied. Does nothing on the leader. */
  onApplied(): void {
    if (this.#cancel !== undefined) return;
    this.#time = this.#applied();
    this.#readAt = this.#clock.now();
  }

  /** Returns the current store time in milliseconds. It is never less than that of the last applied entry. */
  now(): Instant {
    const clock = this.#clock.now();
    if (this.#cancel === undefined) return Math.max(this.#time + Math.max(0, clock - this.#readAt), this.#applied());
    const elapsed = Math.min(Math.max(0, clock - this.#readAt), MAX_STEP_MS);
    this.#readAt = clock;
    const lagMs = clock - (this.#time + elapsed);
    const slew = Math.max(-elapsed * SLEW, Math.min(elapsed * SLEW, lagMs));
    this.#time = Math.max(this.#time + elapsed + slew, this.#applied());
    return this.#time;
  }

  #sample(): void {
    this.now();
    this.#cancel = this.#clock.after(SAMPLE_MS, () => this.#sample());
  }
}
