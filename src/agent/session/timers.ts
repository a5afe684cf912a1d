import type { Cancel, Clock } from '../../base/index.ts';

/** Wake-ups by name: setting one replaces the one before. */
export class Alarms<Name extends string> {
  readonly #clock: Clock;
  readonly #set = new Map<Name, Cancel>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  arm(name: Name, delayMs: number, wake: () => void): void {
    this.disarm(name);
    this.#set.set(name, this.#clock.after(delayMs, wake));
  }

  disarm(name: Name): void {
    this.#set.get(name)?.();
    this.#set.delete(name);
  }

  clear(): void {
    for (const cancel of this.#set.values()) cancel();
    this.#set.clear();
  }
}
