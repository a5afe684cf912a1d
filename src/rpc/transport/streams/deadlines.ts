import type { Cancel, Clock, Instant } from '../../../base/index.ts';
import type { Party } from './stream-handler.ts';

/** One alarm for all calls of a connection: most are answered long before theirs, and an alarm each would cost them a third more. */
export class Deadlines {
  readonly #clock: Clock;
  readonly #parties: ReadonlyMap<number, Party>;
  #alarmAt = Number.POSITIVE_INFINITY;
  #cancel: Cancel = () => undefined;

  constructor(clock: Clock, parties: ReadonlyMap<number, Party>) {
    this.#clock = clock;
    this.#parties = parties;
  }

  /** The party that has this deadline expires at it, if it is still there. */
  watch(deadline: Instant): void {
    if (deadline >= this.#alarmAt) return;
    this.#cancel();
    this.#alarmAt = deadline;
    this.#cancel = this.#clock.after(Math.max(0, deadline - this.#clock.now()), () => this.#expire());
  }

  stop(): void {
    this.#cancel();
  }

  #expire(): void {
    const now = this.#clock.now();
    this.#alarmAt = Number.POSITIVE_INFINITY;
    let next = Number.POSITIVE_INFINITY;
    for (const party of [...this.#parties.values()]) {
      if (party.deadline <= now) party.expire?.();
      else next = Math.min(next, party.deadline);
    }
    if (next !== Number.POSITIVE_INFINITY) this.watch(next);
  }
}
