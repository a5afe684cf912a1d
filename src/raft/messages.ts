import type { MemberId } from './configuration.ts';
import type { Entry, Snapshot } from './entry.ts';

/** The driver authenticates `from`. Messages may be lost, duplicated, delayed or reordered. */
interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  /** The sender's current term, except in pre-vote messages. */
  readonly term: number;
}

/** Asks whether the receiver would grant a vote in the future `term`. It changes no term or vote (thesis, 9.6). */
export interface PreVoteRequest extends Envelope {
  readonly kind: 'pre-vote';
  readonly lastIndex: number;
  readonly lastTerm: number;
}

export interface PreVoteResponse extends Envelope {
  readonly kind: 'pre-vote-response';
  /** If true, `term` is the requested term. Otherwise it is the sender's current term. */
  readonly isGranted: boolean;
  /** The index of a committed configuration that excludes the requester, or 0. */
  readonly removedAt: number;
}

export interface VoteRequest extends Envelope {
  readonly kind: 'vote';
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** True if the leader requested this election, so that followers vote even though they have a live leader. */
  readonly isTransfer: boolean;
}

export interface VoteResponse extends Envelope {
  readonly kind: 'vote-response';
  readonly isGranted: boolean;
}

/** AppendEntries. The receiver must have an entry at `previousIndex` with `previousTerm`. */
export interface AppendRequest extends Envelope {
  readonly kind: 'append';
  readonly previousIndex: number;
  readonly previousTerm: number;
  readonly entries: readonly Entry[];
  readonly commit: number;
  /** False if the message only updates the commit index. */
  readonly needsResponse: boolean;
}

/** The sender has persisted the leader's log up to `match`. */
export interface AppendResponse extends Envelope {
  readonly kind: 'append-response';
  readonly match: number;
}

/** The sender has no matching entry at `previousIndex`. */
export interface AppendRejection extends Envelope {
  readonly kind: 'append-rejection';
  readonly previousIndex: number;
  /** The sender's last entry at or below `previousIndex` whose term is at most the requested term. */
  readonly hintIndex: number;
  readonly hintTerm: number;
}

/** Asserts leadership. The receiver responds immediately, without waiting for its disk. */
export interface Heartbeat extends Envelope {
  readonly kind: 'heartbeat';
  /** Never exceeds the receiver's match index. */
  readonly commit: number;
  /** The latest read confirmation round. It increases within a term. */
  readonly round: number;
}

export interface HeartbeatResponse extends Envelope {
  readonly kind: 'heartbeat-response';
  readonly round: number;
}

/** A ReadIndex request: asks the leader which index must be applied before a linearizable read. */
export interface ReadRequest extends Envelope {
  readonly kind: 'read';
  /** Unique per member, even across restarts. */
  readonly requestId: number;
}

export interface ReadResponse extends Envelope {
  readonly kind: 'read-response';
  readonly requestId: number;
  readonly index: number;
}

/** Tells the target of a leadership transfer to start an election immediately (thesis, 3.10). */
export interface TimeoutNowRequest extends Envelope {
  readonly kind: 'timeout-now';
}

/** One chunk of a snapshot, numbered from 0. It uses the bulk connection so that it does not delay heartbeats. */
export interface ChunkMessage extends Envelope {
  readonly kind: 'chunk';
  readonly snapshot: Snapshot;
  readonly number: number;
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
}

export interface ChunkResponse extends Envelope {
  readonly kind: 'chunk-response';
  /** The index of the snapshot. */
  readonly index: number;
  /** The number of the next chunk that the sender needs. */
  readonly next: number;
  /** True if chunks after `next` arrived out of order and must be resent. */
  readonly isGap: boolean;
}

export type Message =
  | PreVoteRequest
  | PreVoteResponse
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | AppendRejection
  | Heartbeat
  | HeartbeatResponse
  | ReadRequest
  | ReadResponse
  | TimeoutNowRequest
  | ChunkMessage
  | ChunkResponse;
