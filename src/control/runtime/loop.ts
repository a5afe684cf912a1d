import type { Instant, Random } from '../../base/index.ts';
import type { Changed, Commit, Transaction, View } from '../../store/index.ts';
import type { Steps } from './steps.ts';

/** Describes an object whose reconciliation threw. This indicates a bug; the quarantine confines it to that object. */
export interface QuarantineReport {
  readonly loop: string;
  /** The service, slot, task or node that failed, or `*` if the object is unknown and the whole loop is quarantined. */
  readonly key: string;
  readonly error: unknown;
  /** Store time of the next retry. */
  readonly until: Instant;
}

/**
 * The number of objects that the current reconcile pass may still examine, across all its loops. 4,000 objects take 5
 * to 10 ms (see the `control` benchmark).
 *
 * This is the only mutable part of a `LoopContext`. Work that does not fit is deferred to the next pass.
 */
export interface WorkBudget {
  objectsLeft: number;
}

export const MAX_OBJECTS_PER_PASS = 4_000;

/** The inputs of a reconcile pass other than the store view. */
export interface LoopContext {
  /** Current store time in milliseconds. It is never earlier than the time of the last applied entry. */
  readonly now: Instant;
  /** The time of day minus `now`, for timestamps. The default is zero. */
  readonly clockOffsetMs?: number;
  /** The divisor of the parallelism of rolling updates. It exceeds the default of 1 while the managers are behind. */
  readonly rolloutSlowdown?: number;
  /** Source of randomness for new IDs. */
  readonly random: Random;
  /** Set in a pipeline: the view without the changes staged in this pass, which may still fail to commit. */
  readonly committed?: View;
  /** The budget shared by the loops of a pipeline. A loop that runs on its own gets a full budget. */
  readonly work?: WorkBudget;
  /** Set in a pipeline: returns whether writes to an object are blocked. Loops are notified when that ends. */
  readonly isQuarantined?: (id: string) => boolean;
  /** Called for each object that is quarantined because reconciling it threw. Used for logs and metrics. */
  readonly onQuarantined?: (report: QuarantineReport) => void;
}

/**
 * A control loop that runs on the leader. It is pure except for private state that it can rebuild from the store.
 *
 * `mark` only records which objects changed, and `reconcile` makes the decisions. Loops communicate through the store
 * and never call each other.
 */
export interface Loop {
  readonly name: string;
  /**
   * Resets private state and marks the objects in the store. Called when this manager becomes the leader.
   *
   * Long-running work is returned as steps, which all run before the first pass. Between steps, other work may run,
   * commits may be marked, and the view may advance.
   */
  start(view: View): Steps | undefined;
  mark(commit: Commit): void;
  /**
   * Reports whether a change can give the loop work. A commit without such a change is not marked and causes no pass.
   * By default, every commit causes one. A pipeline does not call this method of its loops.
   */
  dependsOn?(changed: Changed): boolean;
  /**
   * Reconciles the objects that are marked or due.
   *
   * The returned transactions carry preconditions on the state they were based on, and are meant to be applied in order
   * in one Raft entry. The next call happens only after all their outcomes are known and `mark` has seen the commits up
   * to that point. Dropped transactions are then decided again.
   */
  reconcile(view: View, context: LoopContext): readonly Transaction[];
  /**
   * Like `reconcile`, for a loop whose pass may take long. Other work may run between steps, but the view does not
   * change and nothing is marked until all steps are done.
   */
  reconcileInSteps?(view: View, context: LoopContext): Generator<undefined, readonly Transaction[]>;
  /**
   * Reports a transaction that the Raft log rejected permanently, for example because it is too large for an entry. The
   * loop quarantines the affected objects and continues with the rest. A loop without this method is quarantined as a
   * whole.
   */
  onRejected?(transaction: Transaction, error: unknown, context: LoopContext): void;
  /** Returns the store time at which `reconcile` has work to do even if no commit arrives. */
  nextDeadline(): Instant | undefined;
}
