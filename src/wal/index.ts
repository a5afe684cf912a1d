/**
 * The write-ahead log and its snapshots, always encrypted at rest. All I/O uses the `Disk` interface.
 *
 * - A write is acknowledged only after it has been synced.
 * - Only the last, unsynced batch may be damaged, and recovery discards it entirely. Earlier corruption is an error.
 * - A failed sync is fatal, because the kernel may have dropped any unsynced data. The process exits and recovers from
 *   disk.
 * - A full disk rejects writes without losing data. Writing resumes when space is available.
 * - Record contents are opaque to this package.
 */
export type { Disk, DiskFile, OpenFileOptions, SyncPoint } from './disk.ts';
export { DATA_KEY_BYTES } from './encryption.ts';
export { walError } from './errors.ts';
export type { EncryptedLog, HardState, LogRecord, RecoveredState, SnapshotMark, WriteAheadLog } from './log.ts';
export { openNodeDisk } from './node-disk.ts';
export { openLog } from './open.ts';
export { isLogFileName } from './segmented-log.ts';
