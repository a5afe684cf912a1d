import type { Configuration, MemberId } from './configuration.ts';

/**
 * The kinds of log entries. The state machine applies commands and skips the others.
 * - `command`: a proposal.
 * - `configuration`: a membership change.
 * - `no-op`: a new leader's first entry, which commits the entries of earlier terms.
 */
export type EntryKind = 'command' | 'configuration' | 'no-op';

/** An entry of the Raft log. Two entries with the same index and term are identical on all members. */
export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  /** Opaque for a `command`, an encoded configuration for a `configuration`, and empty for a `no-op`. */
  readonly bytes: Uint8Array;
}

/** Identifies an entry, or the state after applying all entries up to it. */
export interface Position {
  readonly index: number;
  readonly term: number;
}

/** The state that a member must persist besides its entries (Raft paper, figure 2). */
export interface HardState {
  readonly term: number;
  /** The member that it voted for in this term, or '' if it has not voted. */
  readonly vote: MemberId;
  /** The commit index when written. It may be stale, but lets a restarted member apply entries without a leader. */
  readonly commit: number;
}

/** The last entry that a snapshot includes and the configuration at that entry. It replaces the log up to `index`. */
export interface Snapshot extends Position {
  readonly configuration: Configuration;
}

/** The state recovered from disk at startup. */
export interface Persisted {
  readonly hardState: HardState | undefined;
  readonly snapshot: Snapshot | undefined;
  /** The contiguous entries after the snapshot, or from index 1 if there is no snapshot. */
  readonly entries: readonly Entry[];
}
