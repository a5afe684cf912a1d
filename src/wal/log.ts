import type { Stopwatch } from '../base/index.ts';
import type { Disk } from './disk.ts';

/** A log record. The WAL interprets only the index and the term. */
export interface LogRecord {
  readonly index: number;
  /** Terms start at 1. */
  readonly term: number;
  /** A caller-defined record type from 0 to 255. Defaults to 0. */
  readonly kind?: number;
  readonly bytes: Uint8Array;
}

/** The term of a truncation marker, an empty record that removes all records at or after its index. */
export const NO_TERM = 0;

/** The state that a Raft member must persist in addition to its entries (Raft paper, figure 2). */
export interface HardState {
  readonly term: number;
  readonly vote: string;
  readonly commit: number;
}

/** Identifies a snapshot, which covers all entries up to and including `index`. */
export interface SnapshotMark {
  readonly index: number;
  readonly term: number;
  /** Optional caller-defined metadata that is stored with the snapshot. */
  readonly context?: Uint8Array;
}

/** The state recovered from disk when the log is opened. */
export interface RecoveredState {
  readonly hardState: HardState | undefined;
  /** The newest snapshot. Its chunks are verified as they are read. */
  readonly snapshot: (SnapshotMark & { readonly chunks: () => AsyncIterable<Uint8Array> }) | undefined;
  /** The contiguous records that follow the snapshot. */
  readonly records: readonly LogRecord[];
  /** The number of bytes truncated from a torn final batch, or 0 if the log was intact. */
  readonly truncatedBytes: number;
}

/** A write-ahead log with a single writer. */
export interface WriteAheadLog {
  /**
   * Appends records and an optional hard state, and resolves when they are durable.
   *
   * Calls made during a sync share the next sync (group commit). A record whose index is at or below the last index
   * replaces that record and all later ones (Raft's conflict rule).
   *
   * @throws {RucheError} `log-entry-too-large` (over 15.9 MB in one call) or `log-disk-full`. Nothing was written, and
   *   later calls may succeed.
   * @throws {RucheError} `log-failed` if the log is unusable. It must be opened again.
   */
  append(records: readonly LogRecord[], hardState?: HardState): Promise<void>;
  /**
   * Reserves disk space so that the next append of `sizeBytes` cannot run out of it. This is for callers that cannot
   * roll back a change.
   *
   * @throws {RucheError} `log-disk-full` if there is not enough space.
   */
  reserve(sizeBytes: number): Promise<void>;
  /**
   * Writes a snapshot durably. Then removes all but the newest `keepOld` older snapshots, and the segments that contain
   * only entries at or below `keepAfter`. Appends may run concurrently.
   *
   * @throws {RucheError} `log-disk-full` if there is not enough space. The log is unchanged in that case.
   */
  writeSnapshot(
    mark: SnapshotMark,
    chunks: AsyncIterable<Uint8Array>,
    keepAfter: number,
    keepOld?: number,
  ): Promise<void>;
  /**
   * Installs a snapshot received from another member. It replaces all records, including later ones, which belong to a
   * divergent history.
   *
   * The caller must not append records between the end of `chunks` and the completion of this call, but may append a
   * hard state. If `chunks` throws a `RucheError`, this call rejects with that error and the log is unchanged.
   */
  installSnapshot(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  /**
   * Reads and verifies the chunks of a snapshot. A read in progress completes even if a newer snapshot replaces this
   * one.
   *
   * @throws {RucheError} `snapshot-replaced` if the snapshot no longer exists.
   */
  readSnapshot(index: number): AsyncGenerator<Uint8Array>;
  /** The index of the last durable record or snapshot, or 0 if the log is empty. */
  readonly lastIndex: number;
  /** Waits for pending appends, then closes the files. */
  close(): Promise<void>;
}

/** A log whose data key can be rotated while it is in use. */
export interface EncryptedLog extends WriteAheadLog {
  /**
   * Encrypts all subsequent writes with `dataKey`, and resolves once the log has started a new segment.
   *
   * The caller must first persist the key alongside the older keys. This call fails in the same ways as `append`. After
   * a failure, the new key takes effect with the next append.
   */
  rotateKey(dataKey: Uint8Array): Promise<void>;
  /**
   * Reports whether any file still needs an older key. This is true until a snapshot has replaced everything written
   * before the rotation. Once it is false, no crash can restore such a file, so the older keys may be discarded.
   */
  needsOlderKeys(): Promise<boolean>;
}

export interface OpenOptions {
  readonly disk: Disk;
  /** The 32-byte key from which the encryption keys of new files are derived. */
  readonly dataKey: Uint8Array;
  /** Previous data keys, needed to read existing files. */
  readonly olderDataKeys?: readonly Uint8Array[];
  /** The segment size in bytes. Defaults to `SEGMENT_BYTES`; tests use smaller segments. */
  readonly segmentBytes?: number;
  /** Generates file seeds. They must never repeat under one data key, so use system randomness outside simulations. */
  readonly randomBytes: (length: number) => Uint8Array;
  /** Times each batch write, including its sync. */
  readonly timeSync?: Stopwatch;
  /** Called once when the disk fails. The process must exit, but acknowledged writes are safe. */
  readonly onFatal: (error: Error) => void;
}
