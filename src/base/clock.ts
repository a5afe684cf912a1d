/**
 * A time in milliseconds: since the Unix epoch on a host clock, or store time in the store. Store time is the
 * clock that the managers share through Raft, and it never jumps. Never compare instants from different hosts.
 */
export type Instant = number;

/** Cancels a timer or subscription. Calling it twice, or after the timer has fired, has no effect. */
export type Cancel = () => void;

/** The only source of time. The daemon uses the system clock; tests and the simulator use a `ManualClock`. */
export interface Clock {
  /** Monotonic time, for delays and deadlines. It does not change when the host's clock is set. */
  now(): Instant;
  /** The time of day, which jumps when the host's clock is set. Read it with `wallTime`. */
  wall?(): Instant;
  /** Calls `wake` once after `delayMs`, and never synchronously. */
  after(delayMs: number, wake: () => void): Cancel;
}

/** Returns the time of day, for timestamps. A clock that cannot be set has only one time. */
export function wallTime(clock: Pick<Clock, 'now' | 'wall'>): Instant {
  return clock.wall?.() ?? clock.now();
}

/** The part of a `Clock` that the helpers in `async/` need. */
export type Timers = Pick<Clock, 'after'>;

/**
 * Starts timing an operation and returns a function that stops the measurement. It has a finer resolution than `Clock`
 * and is for metrics only; no decision may depend on it.
 */
export type Stopwatch = () => () => void;
