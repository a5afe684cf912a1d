import type { RecoveredState, SyncPoint, WriteAheadLog } from '../../../src/wal/index.ts';
import type { Bug } from './bug.ts';

function skippedSyncBug(point: SyncPoint, description: string): Bug {
  return { name: `skipped-${point}-sync`, description, seams: () => ({ skipSync: point }) };
}

function withoutRecords(recovered: RecoveredState, count: number): RecoveredState {
  return { ...recovered, records: recovered.records.slice(0, Math.max(0, recovered.records.length - count)) };
}

/** Wraps a write-ahead log and overrides some of its methods. */
function logWith(log: WriteAheadLog, overrides: Partial<WriteAheadLog>): WriteAheadLog {
  return {
    reserve: (sizeBytes) => log.reserve(sizeBytes),
    append: (records, hardState) => log.append(records, hardState),
    writeSnapshot: (mark, chunks, keepAfter) => log.writeSnapshot(mark, chunks, keepAfter),
    installSnapshot: (mark, chunks) => log.installSnapshot(mark, chunks),
    readSnapshot: (index) => log.readSnapshot(index),
    get lastIndex() {
      return log.lastIndex;
    },
    close: () => log.close(),
    ...overrides,
  };
}

/** Appends without waiting for the disk, and ignores errors. */
function appendWithoutWaiting(log: WriteAheadLog, entries: Parameters<WriteAheadLog['append']>): Promise<void> {
  log.append(...entries).catch(() => undefined);
  return Promise.resolve();
}

/** Bugs in the write-ahead log and in the acknowledgment of writes. */
export const logBugs: readonly Bug[] = [
  skippedSyncBug('batch', 'entries are acknowledged before they are synced'),
  skippedSyncBug('segment', 'a new segment is renamed into place before its header is synced'),
  skippedSyncBug('segment-name', 'a new segment is written to before its directory entry is synced'),
  skippedSyncBug('snapshot', 'the log is compacted before the snapshot is synced'),
  skippedSyncBug('snapshot-name', "the log is compacted before the snapshot's directory entry is synced"),
  {
    name: 'response-before-commit',
    description: 'a client receives a success response before its change is committed',
    seams: () => ({ respondsEarly: true }),
  },
  {
    name: 'unawaited-append',
    description: 'the log reports entries as durable before writing them',
    seams: () => ({ wal: (log) => logWith(log, { append: (...entries) => appendWithoutWaiting(log, entries) }) }),
  },
  {
    name: 'wrong-snapshot-index',
    description: "a snapshot's index is one higher than the last entry that it contains",
    seams: () => ({
      wal: (log) =>
        logWith(log, {
          writeSnapshot: (mark, chunks, keepAfter) =>
            log.writeSnapshot({ ...mark, index: mark.index + 1 }, chunks, keepAfter + 1),
        }),
    }),
  },
  {
    name: 'forgotten-last-entry',
    description: 'recovery drops the last log entry',
    seams: () => ({ recovered: (recovered) => withoutRecords(recovered, 1) }),
  },
  {
    name: 'forgotten-entries-after-snapshot',
    description: 'recovery restores the snapshot and drops the entries after it',
    seams: () => ({
      recovered: (recovered) =>
        recovered.snapshot === undefined ? recovered : withoutRecords(recovered, recovered.records.length),
    }),
  },
];
