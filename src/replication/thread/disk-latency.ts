import type { Clock, Instant, Stopwatch } from '../../base/index.ts';

/** A write that takes longer shows a disk that may hold up whoever waits for it, ms: half the time between two heartbeats. */
const QUICK_MS = 50;

/** For how long after it nobody waits for the disk, ms. */
const REST_MS = 1_000;

/** Whether the disk of the log has been quick lately, so that a thread with little else to do may wait for it. */
export class DiskPatience {
  readonly #clock: Clock;
  readonly #time: Stopwatch;
  #restsUntil: Instant = Number.NEGATIVE_INFINITY;

  /** `time` measures each write, too. */
  constructor(clock: Clock, time: Stopwatch) {
    this.#clock = clock;
    this.#time = time;
  }

  /** Of one write: a `Stopwatch`. */
  readonly time = (): (() => void) => {
    const begun = this.#clock.now();
    const timed = this.#time();
    return () => {
      timed();
      const now = this.#clock.now();
      if (now - begun > QUICK_MS) this.#restsUntil = now + REST_MS;
    };
  };

  get isQuick(): boolean {
    return this.#clock.now() >= this.#restsUntil;
  }
}
