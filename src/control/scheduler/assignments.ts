import type { Instant } from '../../base/index.ts';
import { MAX_CHANGES, type TaskPlacement, type Transaction } from '../../store/index.ts';

/**
 * Collects the task assignments of one pass across all groups. They are batched into as few transactions as possible,
 * because a transaction costs ten times as much as one assignment.
 */
export class Assignments {
  /** Number of assignments so far. */
  count = 0;
  readonly #byMessage = new Map<string, TaskPlacement[]>();

  add(message: string, assignment: TaskPlacement): void {
    this.count++;
    const places = this.#byMessage.get(message);
    if (places === undefined) this.#byMessage.set(message, [assignment]);
    else places.push(assignment);
  }

  /** Returns the batched transactions, with `at` as the store time of the assignments. */
  transactions(at: Instant): Transaction[] {
    const transactions: Transaction[] = [];
    for (const [message, places] of this.#byMessage) {
      for (let from = 0; from < places.length; from += MAX_CHANGES) {
        const batch = places.length <= MAX_CHANGES ? places : places.slice(from, from + MAX_CHANGES);
        transactions.push({
          preconditions: [],
          changes: [{ kind: 'assign', table: 'task', message, at, placements: batch }],
        });
      }
    }
    return transactions;
  }
}
