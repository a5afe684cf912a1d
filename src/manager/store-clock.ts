import { type Cancel, type Clock, type Instant, wallTime } from '../base/index.ts';
import { clockOffsetMs } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** The interval at which the leader samples its clocks. */
const SAMPLE_MS = 1_000;

/** The most that one sample advances store time. A larger step means that the process was suspended. */
const MAX_STEP_MS = 5_000;

/** A difference from the wall clock of up to this size is drift. A larger one means that a clock was set or is wrong. */
const MAX_DRIFT_MS = 1_000;

/** The maximum fraction by which store time runs faster or slower than real time while it corrects drift. */
const SLEW = 0.02;

/** The longest downtime that counts as elapsed time: one year. A longer gap more likely means a wrong clock. */
const MAX_DOWNTIME_MS = 365 * 24 * 3_600_000;

/**
 * Provides store time, in which the cluster measures its delays. It runs at the speed of real time, never goes backward
 * and continues across leaders. On a follower, it is the time of the last applied entry plus the time elapsed since.
 *
 * Timestamps are store time plus the cluster's clock offset. When the leader's wall clock is set, the leader changes
 * that offset. Timestamps then follow the new time, while all deadlines stay as they are.
 */
export class StoreClock {
  readonly #clock: Clock;
  readonly #view: Pick<View, 'storeTime' | 'cluster'>;
  #time: Instant = 0;
  #readAt: Instant = 0;
  /** Whether `#time` was current at `#readAt`. The time of an entry that is replayed after a restart is not. */
  #isCurrent = false;
  #cancel: Cancel | undefined;

  constructor(clock: Clock, view: Pick<View, 'storeTime' | 'cluster'>) {
    this.#clock = clock;
    this.#view = view;
  }

  /**
   * Starts keeping time as the leader.
   *
   * @param onOffsetWrong Called with the correct offset in milliseconds, once per sample until the store has it.
   */
  start(onOffsetWrong?: (offsetMs: number) => void): void {
    const known = this.#isCurrent ? this.now() : this.#view.storeTime;
    this.stop();
    const lagMs = this.#lagMs(known);
    // After a restart, only the wall clock can tell how much time has passed since the last entry.
    const canJump = known === 0 || lagMs <= (this.#isCurrent ? MAX_DRIFT_MS : MAX_DOWNTIME_MS);
    this.#time = canJump ? known + Math.max(0, lagMs) : known;
    this.#readAt = this.#clock.now();
    this.#isCurrent = true;
    this.#sample(onOffsetWrong);
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /**
   * Resynchronizes a follower's store time with the entry that was just applied. Does nothing on the leader.
   *
   * @param isCurrent Whether this manager is keeping up with a leader, so that the entry is new.
   */
  onApplied(isCurrent: boolean): void {
    if (this.#cancel !== undefined) return;
    this.#time = this.#view.storeTime;
    this.#readAt = this.#clock.now();
    this.#isCurrent = isCurrent;
  }

  /** Returns the current store time in milliseconds. It is never less than that of the last applied entry. */
  now(): Instant {
    const clock = this.#clock.now();
    const sinceReadMs = Math.max(0, clock - this.#readAt);
    if (this.#cancel === undefined) return Math.max(this.#time + sinceReadMs, this.#view.storeTime);
    const elapsedMs = Math.min(sinceReadMs, MAX_STEP_MS);
    this.#readAt = clock;
    const lagMs = this.#lagMs(this.#time + elapsedMs);
    const maxSlewMs = Math.abs(lagMs) > MAX_DRIFT_MS ? 0 : elapsedMs * SLEW;
    const slewMs = Math.max(-maxSlewMs, Math.min(maxSlewMs, lagMs));
    this.#time = Math.max(this.#time + elapsedMs + slewMs, this.#view.storeTime);
    return Math.max(Math.floor(this.#time), this.#view.storeTime);
  }

  /** Returns how far the timestamp of a store time is behind this host's wall clock. */
  #lagMs(time: Instant): number {
    return wallTime(this.#clock) - (time + clockOffsetMs(this.#view));
  }

  #sample(onOffsetWrong: ((offsetMs: number) => void) | undefined): void {
    this.#cancel = this.#clock.after(SAMPLE_MS, () => this.#sample(onOffsetWrong));
    const lagMs = this.#lagMs(this.now());
    if (Math.abs(lagMs) > MAX_DRIFT_MS) onOffsetWrong?.(Math.round(clockOffsetMs(this.#view) + lagMs));
  }
}
