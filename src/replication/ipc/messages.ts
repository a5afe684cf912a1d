import type { Channel, Instant, SerializedError } from '../../base/index.ts';
import type { MemberChange, Status } from '../../raft/index.ts';
import type { Leadership, SnapshotMetadata } from '../replicated-log.ts';
import type { ChunkFlowControl, ChunkStreamMessage } from './snapshot-chunks.ts';

/** A request from the store to the Raft server. Each receives exactly one response. */
export type RaftRequest =
  /** If `term` is set, the proposal is accepted only while this member is the leader of that term. */
  | { readonly operation: 'propose'; readonly bytes: Uint8Array; readonly term?: number }
  | { readonly operation: 'read'; readonly failFast: boolean }
  | { readonly operation: 'change-members'; readonly changes: readonly MemberChange[] }
  | { readonly operation: 'transfer-leadership' }
  | { readonly operation: 'close' };

/** The store state that the Raft server needs. Sending it periodically also shows that the store is responsive. */
export interface Keepalive {
  readonly storeTime: Instant;
  readonly snapshotInterval: number;
  readonly entriesForSlowFollowers: number;
  readonly oldSnapshots?: number;
  readonly isSnapshotRequested: boolean;
}

export type ClientMessage =
  | ({ readonly kind: 'request'; readonly requestId: number } & RaftRequest)
  | ({ readonly kind: 'keepalive' } & Keepalive)
  /** The bytes of entries applied since the last report. */
  | { readonly kind: 'applied'; readonly bytes: number }
  | { readonly kind: 'restored'; readonly error?: SerializedError }
  /** The response to `snapshot-request`. The chunks can now be pulled. */
  | { readonly kind: 'snapshot'; readonly stream: number; readonly metadata: SnapshotMetadata }
  | ChunkStreamMessage
  | ChunkFlowControl;

/**
 * A committed entry. For a local proposal, `content` is the request ID, because the store already has the bytes. The
 * entry then also serves as the response.
 */
export interface EntryMessage {
  readonly index: number;
  readonly term: number;
  readonly content: Uint8Array | number;
}

/** What WAL recovery found after the latest snapshot. */
export interface RecoveryStats {
  readonly records: number;
  readonly truncatedBytes: number;
}

export type ServerMessage =
  /** Sent after all recovered committed entries. */
  | {
      readonly kind: 'opened';
      readonly leadership: Leadership;
      readonly status: Status;
      readonly recovery: RecoveryStats;
    }
  | { readonly kind: 'open-failed'; readonly error: SerializedError }
  | { readonly kind: 'apply'; readonly entries: readonly EntryMessage[] }
  | {
      readonly kind: 'response';
      readonly requestId: number;
      /** Set in the response to a proposal. */
      readonly position?: { readonly index: number; readonly term: number };
      readonly error?: SerializedError;
    }
  | { readonly kind: 'leadership'; readonly leadership: Leadership }
  | { readonly kind: 'status'; readonly status: Status }
  | { readonly kind: 'restore'; readonly stream: number; readonly metadata: SnapshotMetadata }
  | { readonly kind: 'snapshot-request'; readonly stream: number }
  | { readonly kind: 'snapshot-written' }
  | { readonly kind: 'removed' }
  | { readonly kind: 'fatal'; readonly error: SerializedError }
  | ChunkStreamMessage
  | ChunkFlowControl;

export type ClientChannel = Channel<ClientMessage, ServerMessage>;
export type ServerChannel = Channel<ServerMessage, ClientMessage>;
