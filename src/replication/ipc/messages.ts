import type { Instant, Line, SerializedError } from '../../base/index.ts';
import type { MemberChange, Status } from '../../raft/index.ts';
import type { Leadership, SnapshotMark } from '../replicated-log.ts';
import type { Piece, PieceWish } from './snapshot-chunks.ts';

/** What the store wants of the log; each is answered once. */
export type Ask =
  /** `term`: what only the leader of that term may decide. */
  | { readonly what: 'propose'; readonly bytes: Uint8Array; readonly term?: number }
  | { readonly what: 'read'; readonly isUrgent: boolean }
  | { readonly what: 'change-members'; readonly changes: readonly MemberChange[] }
  | { readonly what: 'hand-over' }
  | { readonly what: 'close' };

/** What the log has to know of the store. It is told often enough to show that the store's thread is not stuck. */
export interface Pulse {
  readonly storeTime: Instant;
  readonly snapshotInterval: number;
  readonly entriesForSlowFollowers: number;
  readonly oldSnapshots?: number;
  readonly isSnapshotWanted: boolean;
}

export type ToLog =
  | ({ readonly kind: 'ask'; readonly ticket: number } & Ask)
  | ({ readonly kind: 'pulse' } & Pulse)
  /** Bytes of entries that are applied, since the last time. */
  | { readonly kind: 'applied'; readonly bytes: number }
  | { readonly kind: 'restored'; readonly error?: SerializedError }
  /** A snapshot that was asked for: its pieces can be had. */
  | { readonly kind: 'snapshot'; readonly stream: number; readonly mark: SnapshotMark }
  | Piece
  | PieceWish;

/** A committed entry; one that this member's own store proposed is named by its ticket, for the store has its bytes. That answers it, too. */
export interface SentEntry {
  readonly index: number;
  readonly term: number;
  readonly content: Uint8Array | number;
}

/** What was on the disk behind the last snapshot. */
export interface Found {
  readonly records: number;
  readonly cutBytes: number;
}

export type ToStore =
  /** All that was on the disk was told before it. */
  | { readonly kind: 'opened'; readonly leadership: Leadership; readonly status: Status; readonly found: Found }
  | { readonly kind: 'not-opened'; readonly error: SerializedError }
  | { readonly kind: 'apply'; readonly entries: readonly SentEntry[] }
  | {
      readonly kind: 'answer';
      readonly ticket: number;
      /** Of a proposal. */
      readonly place?: { readonly index: number; readonly term: number };
      readonly error?: SerializedError;
    }
  | { readonly kind: 'leadership'; readonly leadership: Leadership }
  | { readonly kind: 'status'; readonly status: Status }
  | { readonly kind: 'restore'; readonly stream: number; readonly mark: SnapshotMark }
  | { readonly kind: 'want-snapshot'; readonly stream: number }
  | { readonly kind: 'snapshot-written' }
  | { readonly kind: 'removed' }
  | { readonly kind: 'fatal'; readonly error: SerializedError }
  | Piece
  | PieceWish;

export type StoreLine = Line<ToLog, ToStore>;
export type LogLine = Line<ToStore, ToLog>;
