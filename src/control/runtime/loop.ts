import type { Instant, Random } from '../../base/index.ts';
import type { Commit, Transaction, View } from '../../store/index.ts';
import type { Steps } from './steps.ts';

/** An object that a loop could not decide about: a bug of ours, kept to that object. */
export interface Quarantined {
  readonly loop: string;
  /** What was worked on: a service, slot, task or node; `*` when the loop could not say, and rests with all that is its own. */
  readonly key: string;
  readonly error: unknown;
  /** Store time of the next try. */
  readonly until: Instant;
}

/**
 * What one act may still look at, all its loops together: objects, of which 4,000 take 5 to 10 ms (bench `control`). Scratch of that
 * act, and the one thing in a context that changes. What is left over is looked at in the next act.
 */
export interface Work {
  objectsLeft: number;
}

export const MAX_OBJECTS_PER_ACT = 4_000;

/** What a loop may use besides the view: store time and ids. */
export interface LoopContext {
  /** Store time now, ms: at least that of the last applied entry. */
  readonly now: Instant;
  /** For new ids. */
  readonly random: Random;
  /** In a pipeline: the view without what its loops decided in this act, all of which may still come to nothing. */
  readonly committed?: View;
  /** Shared by the loops of a pipeline; a loop that acts alone has all of it. */
  readonly work?: Work;
  /** In a pipeline: whether nothing can be written about an object at present. It is news when that ends. */
  readonly isResting?: (id: string) => boolean;
  /** Told of each object that a loop gives a rest because deciding about it threw; for log and metrics. */
  readonly quarantined?: (report: Quarantined) => void;
}

/**
 * A control loop of the leader: pure but for its own private state, which it can rebuild from the store. Events mark, commits
 * act: `mark` only notes which objects to look at again; `act` decides. Loops meet in the store, never call each other.
 */
export interface Loop {
  readonly name: string;
  /**
   * Begins a leadership: forgets private state, and marks what the store holds. What that takes beyond a few objects it returns as steps,
   * all of which are taken before the first act; between two of them others have their turn, commits are marked, and the view moves on.
   */
  start(view: View): Steps | undefined;
  mark(commit: Commit): void;
  /**
   * Decides about what was marked and what is due. Returned transactions carry preconditions on what they were decided on and are
   * meant for one log entry, in order. It is called again only when the outcome of all of them is known and `mark` was given the
   * commits up to there; what was dropped is decided anew then.
   */
  act(view: View, context: LoopContext): readonly Transaction[];
  /**
   * The same in steps, for a loop whose act may take long: between two of them others have their turn, but the view stays as it is, and nothing
   * is marked, until all are taken.
   */
  actInSteps?(view: View, context: LoopContext): Generator<undefined, readonly Transaction[]>;
  /**
   * Tells of a transaction that the log refused for good, as one that no entry can hold. It is left out from then on: its objects rest, and
   * all else goes on. A loop without this rests as a whole.
   */
  refuse?(transaction: Transaction, error: unknown, context: LoopContext): void;
  /** Store time at which `act` has something to do without any commit. */
  nextDeadline(): Instant | undefined;
}
