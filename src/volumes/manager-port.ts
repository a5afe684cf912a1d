/**
 * Connects the background work on volumes to the manager that runs it. Store time is the clock that the managers share
 * through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */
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
