/** Milliseconds. On a shell's clock since the Unix epoch; in the store, store time (see the store's doc). Never compared across machines. */
export type Instant = number;

/** Takes a wake-up back; calling it twice, or after the wake-up, does nothing. */
export type Cancel = () => void;

/** The only source of time. The daemon passes the machine's, tests and the simulator a `ManualClock`. */
export interface Clock {
  now(): Instant;
  /** Calls `wake` once, `delayMs` from now, never within this call. */
  after(delayMs: number, wake: () => void): Cancel;
}

/** The part of a `Clock` that the helpers in `async/` need. */
export type Timers = Pick<Clock, 'after'>;

/**
 * Begins to measure how long something takes; what it returns is called at its end. For figures that people look at, finer than a `Clock`
 * is: nothing may be decided by them.
 */
export type Stopwatch = () => () => void;
