import type { Cancel } from '../base/index.ts';
import type { MemberChange, Status } from '../raft/index.ts';

/** A committed entry: its place in the log, the term that wrote it, and the bytes that were proposed. */
export interface CommittedEntry {
  readonly index: number;
  readonly term: number;
  readonly bytes: Uint8Array;
}

/** A state to start from: everything up to and including `index`. */
export interface SnapshotMark {
  readonly index: number;
  readonly term: number;
}

/** What the replicated log tells its state machine. Calls come in log order, none before the one before it returned. */
export interface StateMachine {
  /** Replace all state by this snapshot. */
  restore(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  /** Throws a `RucheError` for bytes that could not be applied. Asked before they are proposed: once in the log they can't be taken back. */
  check(bytes: Uint8Array): void;
  /** Apply these, in order. Synchronous: a throw stops the daemon. */
  apply(entries: readonly CommittedEntry[]): void;
  /** The state as of the last applied entry, in slices; taken from references held at this call, encoded as they are read. */
  snapshot(): TakenSnapshot | Promise<TakenSnapshot>;
  /** Resolves when it takes more entries; absent, or nothing, where it does so now. */
  room?(): Promise<void> | undefined;
}

export interface TakenSnapshot {
  readonly mark: SnapshotMark;
  readonly chunks: AsyncIterable<Uint8Array>;
}

export interface Leadership {
  /** A leader has applied all that was committed before it led. */
  readonly role: 'leader' | 'follower' | 'candidate';
  readonly term: number;
  /** Of several members, the one that leads, as far as it is known: the others hand it what they propose. */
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
 * The replicated log. Outcomes of `propose`: resolved = committed and applied here; `RucheError`/a retryable `RucheError` = not in the log;
 * `outcome-unknown` = it may still commit, the caller must not repeat it.
 */
export interface ReplicatedLog {
  /**
   * Resolves once the entry is committed and applied on this member. With `asLeader` it holds what only the present leader may decide: a member
   * that does not lead refuses it with `not-leader`, and hands on all else.
   */
  propose(bytes: Uint8Array, asLeader?: boolean): Promise<CommittedEntry>;
  /**
   * Resolves when everything that was committed before this call is applied here: reads after it are linearizable. Rejects with `no-leader` when
   * none was found for long; with `isUrgent`, for somebody who waits, as soon as there is none to expect.
   */
  readBarrier(isUrgent?: boolean): Promise<void>;
  /** Who leads, as this member knows it. */
  leadership(): Leadership;
  /** Calls back after each change of role or term, until cancelled. */
  onLeadership(listener: (leadership: Leadership) => void): Cancel;
  /** Writes out what is queued and releases the disk. */
  close(): Promise<void>;
}

/** A log that several managers share. */
export interface MemberLog extends ReplicatedLog {
  /** As this member knows it; of the others a leader learns five times a second. */
  status(): Status;
  /** Begins a change of the members; rejects where it can't be made now. */
  changeMembers(changes: readonly MemberChange[]): Promise<void>;
  /** Begins to hand the lead to another member; rejects where there is none to take it. */
  transferLeadership(): Promise<void>;
}
