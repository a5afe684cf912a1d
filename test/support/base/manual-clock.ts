import { assert, type Cancel, type Clock, type Instant } from '../../../src/base/index.ts';

interface Timer {
  readonly at: Instant;
  readonly order: number;
  readonly wake: () => void;
}

/** A clock that advances only when a test or the simulator calls `advance`. */
export class ManualClock implements Clock {
  #now: Instant;
  #order = 0;
  #timers: Timer[] = [];

  constructor(start: Instant = 0) {
    this.#now = start;
  }

  now(): Instant {
    return this.#now;
  }

  after(delayMs: number, wake: () => void): Cancel {
    const timer = { at: this.#now + Math.max(0, delayMs), order: this.#order++, wake };
    this.#timers.push(timer);
    return () => {
      this.#timers = this.#timers.filter((other) => other !== timer);
    };
  }

  /** Returns when the next timer is due, if any is set. */
  nextTimer(): Instant | undefined {
    return this.#earliest()?.at;
  }

  /** Advances time and fires every timer that becomes due, ordered by due time and then by creation. */
  advance(byMs: number): void {
    assert(byMs >= 0, 'cannot advance the clock by a negative duration', { byMs });
    const end = this.#now + byMs;
    for (let timer = this.#earliest(); timer !== undefined && timer.at <= end; timer = this.#earliest()) {
      this.#timers.splice(this.#timers.indexOf(timer), 1);
      this.#now = Math.max(this.#now, timer.at);
      timer.wake();
    }
    this.#now = end;
  }

  #earliest(): Timer | undefined {
    let first: Timer | undefined;
    for (const timer of this.#timers) {
      if (first === undefined || timer.at < first.at || (timer.at === first.at && timer.order < first.order))
        first = timer;
    }
    return first;
  }
}
