/** One record of the log: opaque to the wal but for index and term. */
export interface LogRecord {
  readonly index: number;
  /** From 1 on. */
  readonly term: number;
  /** What its owner tells its records apart by, 0 … 255; 0 where it is left out. */
  readonly kind?: number;
  readonly bytes: Uint8Array;
}

/** Of a record that holds nothing, and only ends the log before its index. */
export const NO_TERM = 0;

/** What a member of the cluster must remember across restarts besides its entries (Raft, figure 2). */
export interface HardState {
  readonly term: number;
  readonly vote: string;
  readonly commit: number;
}

/** What a snapshot holds: everything up to and including `index`. */
export interface SnapshotMark {
  readonly index: number;
  readonly term: number;
  /** What its owner wants to find beside the state; none where there is nothing. */
  readonly context?: Uint8Array;
}

/** What was found on the disk at open. */
export interface Recovered {
  readonly hardState: HardState | undefined;
  /** The newest snapshot; `chunks` are checked as they are read. */
  readonly snapshot: (SnapshotMark & { readonly chunks: () => AsyncIterable<Uint8Array> }) | undefined;
  /** Those after the snapshot, without gap. */
  readonly records: readonly LogRecord[];
  /** Bytes of a torn last batch that were cut; 0 when the log ended whole. */
  readonly cutBytes: number;
}

/** The write-ahead log as its one user sees it. */
export interface WriteAheadLog {
  /**
   * Adds records, and the hard state if given, and resolves when they are durable. Calls made while a sync is under way share
   * the next one (group commit). An index at or below the last replaces that record and all after it (Raft's conflict rule).
   * Rejects with `log-entry-too-large` (more than 15.9 MB in one call), `log-disk-full` (in both cases nothing was
   * written and later calls may succeed) or `log-failed` (the log is of no use any more; the process must end).
   */
  append(records: readonly LogRecord[], hardState?: HardState): Promise<void>;
  /**
   * Resolves when the next append of so many bytes finds room for certain; rejects with `log-disk-full` where there is none. For an owner that
   * can't take back what it has begun.
   */
  reserve(sizeBytes: number): Promise<void>;
  /**
   * Writes a snapshot durably, then drops older ones but for the `keepOld` newest, and the segments that hold only entries at or below `keepAfter`. Appends go on
   * meanwhile. Rejects with `log-disk-full` when there is no room; the log is as before then.
   */
  writeSnapshot(
    mark: SnapshotMark,
    chunks: AsyncIterable<Uint8Array>,
    keepAfter: number,
    keepOld?: number,
  ): Promise<void>;
  /**
   * The same for a snapshot that another member sent: in one step it takes the place of all records, also of those after it, which are of
   * another history. Records must not be appended from the end of `chunks` on until this resolves; a hard state may. When `chunks` throws a
   * `RucheError`, this rejects with it and the log is as before.
   */
  installSnapshot(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  /** The chunks of a snapshot that is there, checked as they are read, also when a newer one replaces it meanwhile. Throws `snapshot-gone`. */
  readSnapshot(index: number): AsyncGenerator<Uint8Array>;
  /** Index of the last durable record, or the snapshot's; 0 when there is none. */
  readonly lastIndex: number;
  /** Waits for what was appended, then releases the disk. */
  close(): Promise<void>;
}

/** A log whose data key can be replaced while it is written. */
export interface SealedLog extends WriteAheadLog {
  /**
   * Seals with `dataKey` all that is written from now on; resolves when the log goes on in a segment of its own. The key must be kept
   * durably, beside those before it, when this is called. Rejects as `append` does; the key counts then from the next append on.
   */
  changeKey(dataKey: Uint8Array): Promise<void>;
  /**
   * Whether a file is left that needs an older key: until a snapshot has taken the place of all that was written before the change. Once
   * this says no, no crash brings such a file back, and the older keys may be forgotten.
   */
  needsOlderKeys(): Promise<boolean>;
}
