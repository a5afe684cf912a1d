/**
 * The file system interface of the write-ahead log, which allows the disk to be simulated. File names are relative to
 * the log directory.
 *
 * A crash may lose or tear a write, sector by sector, unless a later `sync` of the file has resolved. It may also undo
 * the creation, renaming or removal of a file unless a later `syncDirectory` has resolved.
 */
export interface Disk {
  /** Opens a file for reading and writing. If `create` is set, a missing file is created empty. */
  open(name: string, options: OpenFileOptions): Promise<DiskFile>;
  /** Returns the names of all files, in no particular order. */
  list(): Promise<readonly string[]>;
  rename(from: string, to: string): Promise<void>;
  remove(name: string): Promise<void>;
  syncDirectory(point: SyncPoint): Promise<void>;
}

export interface OpenFileOptions {
  readonly create: boolean;
  /** Makes each `write` durable, as if a sync with this label had followed it, in one disk operation instead of two. */
  readonly syncWrites?: SyncPoint;
}

export interface DiskFile {
  size(): Promise<number>;
  /** Reads `length` bytes at `offset`. Returns fewer bytes only at the end of the file. */
  read(offset: number, length: number): Promise<Uint8Array>;
  /**
   * With `syncWrites`, a failed write is as fatal as a failed `sync`. The exception is `DiskFullError`, after which the
   * caller must truncate the partial write.
   */
  write(offset: number, bytes: Uint8Array): Promise<void>;
  truncate(sizeBytes: number): Promise<void>;
  /** Fills the file with zeros up to `sizeBytes`. This speeds up syncs by allocating blocks, but guarantees nothing. */
  preallocate(sizeBytes: number): Promise<void>;
  /** Makes all previous writes durable. A failure is fatal: the caller must neither continue nor retry. */
  sync(point: SyncPoint): Promise<void>;
  close(): Promise<void>;
}

/**
 * The reason for a sync, also used as the label of the latency metric. Every sync is necessary: the tests skip each in
 * turn and demonstrate the resulting data loss.
 */
export type SyncPoint =
  'batch' | 'segment' | 'segment-name' | 'truncate' | 'snapshot' | 'snapshot-name' | 'removed-names';

/** Opens a file returned by `list`, or returns `undefined` if it has since been removed. */
export async function openIfExists(disk: Disk, name: string): Promise<DiskFile | undefined> {
  try {
    return await disk.open(name, { create: false });
  } catch (error) {
    if ((await disk.list()).includes(name)) throw error;
    return undefined;
  }
}

/** A full disk is the only recoverable disk failure: the log rejects writes until space is available. */
export class DiskFullError extends Error {
  constructor(cause?: unknown) {
    super('no space left on the disk that holds the write-ahead log', cause === undefined ? undefined : { cause });
    this.name = 'DiskFullError';
  }
}
