import type { Instant } from '../base/index.ts';
import type { Outcome, Transaction, View } from '../store/index.ts';

/** What the leader's jobs need from their manager. */
export interface ManagerPort {
  /** Returns a view of the local store, valid until the next `await`. */
  view(): View;
  /** Proposes a transaction, and resolves when it is applied or fails a precondition. */
  update(build: (view: View, now: Instant) => Transaction, signal: AbortSignal): Promise<Outcome>;
  /** Returns this manager's estimate of the current store time, in milliseconds. */
  storeNow(): Instant;
}
