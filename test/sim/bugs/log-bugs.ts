import type { Recovered, SyncPoint, WriteAheadLog } from '../../../src/wal/index.ts';
import type { Bug } from './bug.ts';

function skipped(point: SyncPoint, about: string): Bug {
  return { name: `skipped-${point}-sync`, about, seams: () => ({ skipSync: point }) };
}

function withoutRecords(found: Recovered, count: number): Recovered {
  return { ...found, records: found.records.slice(0, Math.max(0, found.records.length - count)) };
}

/** A log, with some of its calls replaced. */
function logWith(log: WriteAheadLog, calls: Partial<WriteAheadLog>): WriteAheadLog {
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
    ...calls,
  };
}

/** Nobody waits for the disk, nor hears what it says. */
function appendInPassing(log: WriteAheadLog, entries: Parameters<WriteAheadLog['append']>): Promise<void> {
  log.append(...entries).catch(() => undefined);
  return Promise.resolve();
}

/** Bugs of the log and of what is told about it. */
export const logBugs: readonly Bug[] = [
  skipped('batch', 'entries are acknowledged that only memory holds'),
  skipped('segment', 'a new segment has its name before its header is on the disk'),
  skipped('segment-name', 'a new segment is written to before its name is on the disk'),
  skipped('snapshot', 'the log lets go of entries whose snapshot is not on the disk'),
  skipped('snapshot-name', 'the log lets go of entries whose snapshot has no name on the disk yet'),
  {
    name: 'answer-before-commit',
    about: 'a client is told that its change is made before it is',
    seams: () => ({ answersEarly: true }),
  },
  {
    name: 'hasty-append',
    about: 'the log says that entries are durable as soon as it has them',
    seams: () => ({ wal: (log) => logWith(log, { append: (...entries) => appendInPassing(log, entries) }) }),
  },
  {
    name: 'mislabelled-snapshot',
    about: 'a snapshot says that it holds one entry more than it does',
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
    about: 'a restart does not apply the last entry of the log',
    seams: () => ({ recovered: (found) => withoutRecords(found, 1) }),
  },
  {
    name: 'forgotten-entries-after-snapshot',
    about: 'a restart begins with the snapshot and forgets what follows it',
    seams: () => ({
      recovered: (found) => (found.snapshot === undefined ? found : withoutRecords(found, found.records.length)),
    }),
  },
];
