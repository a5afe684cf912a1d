import type { Cancel, Clock, Instant } from '../../../src/base/index.ts';
import type { Micros, Timeline } from './timeline.ts';
import { ms } from './timeline.ts';

/** Wall clocks start at 2026-01-01, so that timestamps in a run look realistic. */
export const WALL_START: Instant = 1_767_225_600_000;

/** Duration of one event loop iteration. */
const TICK: Micros = 20;

/** A timer costs less than a message, which must be decrypted, decoded and answered. */
const TIMER_WEIGHT = 0.25;

/**
 * A simulated process, or a host between two boots. All of its callbacks go through this class. A killed process never
 * receives them, so its pending promises never settle. A paused process receives them in order after it resumes. A slow
 * process receives them late. A throttled process spends time on each of them, so they queue up.
 */
export class Process {
  readonly name: string;
  readonly #timeline: Timeline;
  #state: 'running' | 'paused' | 'dead' = 'running';
  #deferred: (() => void)[] = [];
  #extraDelay: Micros = 0;
  #callbackCost: Micros = 0;
  /** The time at which a throttled process has run all queued callbacks. */
  #busyUntil: Micros = -1;

  constructor(timeline: Timeline, name: string) {
    this.#timeline = timeline;
    this.name = name;
  }

  get isAlive(): boolean {
    return this.#state !== 'dead';
  }

  /**
   * Runs the callback immediately. A paused process defers it until it resumes, and a dead process drops it.
   *
   * @param weight What the callback costs a throttled process, as a number of ordinary callbacks.
   */
  post(run: () => void, weight = 1): void {
    if (!this.#isThrottled) {
      this.#run(run);
      return;
    }
    this.#busyUntil = Math.max(this.#busyUntil, this.#timeline.now) + Math.max(1, weight * this.#callbackCost);
    this.#timeline.at(this.#busyUntil, () => this.#run(run));
  }

  get #isThrottled(): boolean {
    return this.#callbackCost > 0 || this.#busyUntil >= this.#timeline.now;
  }

  #run(run: () => void): void {
    if (this.#state === 'running') run();
    else if (this.#state === 'paused') this.#deferred.push(run);
  }

  /** Runs the callback after `delay`, plus any injected slowdown. */
  after(delay: Micros, run: () => void): Cancel {
    let isCanceled = false;
    const runUnlessCanceled = () => {
      if (!isCanceled) run();
    };
    const cancel = this.#timeline.after(delay + this.#extraDelay, () => this.post(runUnlessCanceled, TIMER_WEIGHT));
    return () => {
      isCanceled = true;
      cancel();
    };
  }

  /** Resolves in a later iteration of this process's event loop. */
  readonly nextTick = (): Promise<void> =>
    new Promise((resolve) => {
      this.after(TICK, resolve);
    });

  /**
   * Delivers the result of external work to this process. The returned promise never settles if the process is killed
   * first.
   */
  receive<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      work.then(
        (value) => this.post(() => resolve(value)),
        (error: unknown) => this.post(() => reject(error)),
      );
    });
  }

  kill(): void {
    this.#state = 'dead';
    this.#deferred = [];
  }

  pause(): void {
    if (this.#state === 'running') this.#state = 'paused';
  }

  resume(): void {
    if (this.#state !== 'paused') return;
    this.#state = 'running';
    for (const [index, run] of this.#deferred.splice(0).entries()) this.after(TICK * (index + 1), run);
  }

  setCallbackCost(cost: Micros): void {
    this.#callbackCost = cost;
  }

  setExtraDelay(delay: Micros): void {
    this.#extraDelay = delay;
  }
}

/**
 * Returns the clock of a process. Timers use virtual time, and `wall` supplies the time of day, including the host's
 * clock skew.
 */
export function createClock(process: Process, wall: () => Instant): Clock {
  return { now: wall, after: (delayMs, wake) => process.after(ms(delayMs), wake) };
}
