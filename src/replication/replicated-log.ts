import type { Cancel } from '../base/index.ts';
import type { MemberChange, Status } from '../raft/index.ts';

/** A committed entry: its index, its term and the proposed bytes. */
export interface CommittedEntry {
  readonly index: number;
  readonly term: number;
  readonly bytes: Uint8Array;
}

/** The index and term of the last entry that a snapshot includes. */
export interface SnapshotMetadata {
  readonly index: number;
  readonly term: number;
}

/** The state machine that the replicated log drives. Calls arrive in log order and never overlap. */
export interface StateMachine {
  /** Replaces all state with the snapshot. */
  restore(metadata: SnapshotMetadata, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  /** Throws a `RucheError` if the bytes cannot be applied. It runs before proposing, which cannot be undone. */
  check(bytes: Uint8Array): void;
  /** Applies the entries in order, synchronously. An exception stops the daemon. */
  apply(entries: readonly CommittedEntry[]): void;
  /** Captures the state as of the last applied entry. The chunks are encoded lazily as they are read. */
  snapshot(): StateSnapshot | Promise<StateSnapshot>;
  /** Returns a promise that resolves when more entries can be applied, or undefined if they can be applied now. */
  backpressure?(): Promise<void> | undefined;
}

export interface StateSnapshot {
  readonly metadata: SnapshotMetadata;
  readonly chunks: AsyncIterable<Uint8Array>;
}

export interface Leadership {
  /** The role is `leader` only after all entries of earlier terms are applied. */
  readonly role: 'leader' | 'follower' | 'candidate';
  readonly term: number;
  /** The current leader, if known. Other members forward their proposals to it. */
  readonly leader?: string;
}

/** Stores the current leadership and notifies listeners of changes. */
export class LeadershipNotifier {
  #current: Leadership;
  readonly #listeners = new Set<(leadership: Leadership) => void>();

  constructor(initial: Leadership) {
    this.#current = initial;
  }

  get current(): Leadership {
    return this.#current;
  }

  subscribe(listener: (leadership: Leadership) => void): Cancel {
    // The wrapper keeps two subscriptions of the same function independent.
    const subscription = (leadership: Leadership) => listener(leadership);
    this.#listeners.add(subscription);
    return () => void this.#listeners.delete(subscription);
  }

  publish(leadership: Leadership): void {
    this.#current = leadership;
    for (const listener of this.#listeners) listener(leadership);
  }
}

/**
 * The replicated log. `propose` has three outcomes:
 * - It resolves: the entry is committed and applied on this member.
 * - It rejects with `outcome-unknown`: the entry may still commit, so the caller must not retry.
 * - It rejects with another `RucheError`: the entry is not in the log.
 */
export interface ReplicatedLog {
  /**
   * Resolves once the entry is committed and applied on this member. A follower forwards the proposal to the leader.
   *
   * @param asLeader Marks a decision that only the current leader may make. A follower rejects it with `not-leader`.
   */
  propose(bytes: Uint8Array, asLeader?: boolean): Promise<CommittedEntry>;
  /**
   * Resolves when everything committed before this call is applied locally, which makes subsequent reads linearizable.
   * Rejects with `no-leader` after a timeout.
   *
   * @param failFast Rejects as soon as quorum is lost. Use it when a client is waiting.
   */
  readBarrier(failFast?: boolean): Promise<void>;
  /** Returns this member's view of the current leadership. */
  leadership(): Leadership;
  /** Calls the listener after each change of role or term, until canceled. */
  onLeadership(listener: (leadership: Leadership) => void): Cancel;
  /** Finishes pending writes and closes the WAL. */
  close(): Promise<void>;
}

/** A replicated log with membership operations. */
export interface MemberLog extends ReplicatedLog {
  /** Returns this member's Raft status. The leader refreshes the other members' status five times per second. */
  status(): Status;
  /** Starts a membership change. Rejects if the change is not possible now. */
  changeMembers(changes: readonly MemberChange[]): Promise<void>;
  /** Starts a leadership transfer. Rejects if no other member can take over. */
  transferLeadership(): Promise<void>;
}
