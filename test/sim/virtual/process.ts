import type { Cancel, Clock, Instant } from '../../../src/base/index.ts';
import type { Micros, Timeline } from './timeline.ts';
import { ms } from './timeline.ts';

/** Wall clocks begin here, so that a run's times read like times: 2026-01-01. */
export const WALL_START: Instant = 1_767_225_600_000;

/** What one turn of an event loop takes. */
const TURN: Micros = 20;

/**
 * A process, or a machine between two boots: all that happens to it passes through here. Killed, it never hears of anything again,
 * though its code may still wait; paused, it hears of everything afterwards, in order; slow, it hears of everything late.
 */
export class Process {
  readonly name: string;
  readonly #timeline: Timeline;
  #state: 'running' | 'paused' | 'dead' = 'running';
  #parked: (() => void)[] = [];
  #slowness: Micros = 0;

  constructor(timeline: Timeline, name: string) {
    this.#timeline = timeline;
    this.name = name;
  }

  get isAlive(): boolean {
    return this.#state !== 'dead';
  }

  /** Runs at once, or when the process goes on, or never. */
  post(run: () => void): void {
    if (this.#state === 'running') run();
    else if (this.#state === 'paused') this.#parked.push(run);
  }

  /** Runs `delay` from now, later if the process is slow. */
  after(delay: Micros, run: () => void): Cancel {
    return this.#timeline.after(delay + this.#slowness, () => this.post(run));
  }

  /** Resolves in a later turn of this process's event loop. */
  readonly turn = (): Promise<void> =>
    new Promise((resolve) => {
      this.after(TURN, resolve);
    });

  /** What another part of the world does for this process: its end comes to a living one only. */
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
    this.#parked = [];
  }

  pause(): void {
    if (this.#state === 'running') this.#state = 'paused';
  }

  resume(): void {
    if (this.#state !== 'paused') return;
    this.#state = 'running';
    for (const [at, run] of this.#parked.splice(0).entries()) this.after(TURN * (at + 1), run);
  }

  slow(by: Micros): void {
    this.#slowness = by;
  }
}

/** The clock that a process sees: timers by virtual time, the time of day with the machine's own error. */
export function clockOf(process: Process, wall: () => Instant): Clock {
  return { now: wall, after: (delayMs, wake) => process.after(ms(delayMs), wake) };
}
