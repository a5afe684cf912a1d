import type { Cancel } from '../base/index.ts';
import type { Leadership } from './replicated-log.ts';

type Listener = (leadership: Leadership) => void;

/** Who leads, as a log knows it, and those who are told when that changes. */
export class LeadershipNews {
  #now: Leadership;
  readonly #listeners = new Set<Listener>();

  constructor(now: Leadership) {
    this.#now = now;
  }

  get now(): Leadership {
    return this.#now;
  }

  /** Who listens twice is called twice, and leaves one by one. */
  listen(listener: Listener): Cancel {
    const own: Listener = (leadership) => listener(leadership);
    this.#listeners.add(own);
    return () => void this.#listeners.delete(own);
  }

  tell(leadership: Leadership): void {
    this.#now = leadership;
    for (const listener of this.#listeners) listener(leadership);
  }
}
