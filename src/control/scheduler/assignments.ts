import type { Instant } from '../../base/index.ts';
import { type AssignedPlace, MAX_CHANGES, type Transaction } from '../../store/index.ts';

/**
 * The places that one act gives, of all groups together: as many in one transaction as one may write, since one of its own costs ten
 * times as much as a task.
 */
export class Assignments {
  /** Places so far. */
  count = 0;
  readonly #byMessage = new Map<string, AssignedPlace[]>();

  add(message: string, place: AssignedPlace): void {
    this.count++;
    const places = this.#byMessage.get(message);
    if (places === undefined) this.#byMessage.set(message, [place]);
    else places.push(place);
  }

  /** As decided at this store time. */
  transactions(at: Instant): Transaction[] {
    const transactions: Transaction[] = [];
    for (const [message, places] of this.#byMessage) {
      for (let from = 0; from < places.length; from += MAX_CHANGES) {
        const part = places.length <= MAX_CHANGES ? places : places.slice(from, from + MAX_CHANGES);
        transactions.push({
          preconditions: [],
          changes: [{ kind: 'assign', table: 'task', message, at, places: part }],
        });
      }
    }
    return transactions;
  }
}
