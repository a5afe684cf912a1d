import type { Instant } from '../../../base/index.ts';
import { MAX_CHANGES, type TaskPlacement, type Transaction } from '../../../store/index.ts';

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
    const placements = this.#byMessage.get(message);
    if (placements === undefined) this.#byMessage.set(message, [assignment]);
    else placements.push(assignment);
  }

  /** Returns the batched transactions, with `at` as the store time of the assignments. */
  transactions(at: Instant): Transaction[] {
    const transactions: Transaction[] = [];
    for (const [message, placements] of this.#byMessage) {
      for (let from = 0; from < placements.length; from += MAX_CHANGES) {
        const batch = placements.length <= MAX_CHANGES ? placements : placements.slice(from, from + MAX_CHANGES);
        transactions.push({
          preconditions: [],
          changes: [{ kind: 'assign', table: 'task', message, at, placements: batch }],
        });
      }
    }
    return transactions;
  }
}
