import type { Stopwatch } from '../base/index.ts';
import type { Disk } from './disk.ts';
import type { Recovered, SealedLog } from './log.ts';
import { recoverSegments } from './recover.ts';
import { isSpare, SEGMENT_BYTES } from './segment.ts';
import { SegmentedLog } from './segmented-log.ts';
import { newestSnapshot, readSnapshotFile } from './snapshot.ts';

export interface OpenOptions {
  readonly disk: Disk;
  /** 32 bytes; what is written from now on is sealed with keys derived from it. */
  readonly dataKey: Uint8Array;
  /** Those before it, for files that are there. */
  readonly olderDataKeys?: readonly Uint8Array[];
  /** Size at which a segment is followed by the next; `SEGMENT_BYTES` unless a test wants small ones. */
  readonly segmentBytes?: number;
  /** Seeds of new files. Must never repeat under one data key: the system's random source, or a simulator's. */
  readonly randomBytes: (length: number) => Uint8Array;
  /** Measures each write of a batch, its sync included. */
  readonly timeSync?: Stopwatch;
  /** Called once when the disk failed: the process must end, for what was acknowledged is safe and nothing more can be. */
  readonly onFatal: (error: Error) => void;
}

/**
 * Opens the log of a directory, or begins one. Cuts a torn last batch; throws `log-damaged`, `log-wrong-key` or `log-newer-format`
 * without changing anything where what is there can't be trusted.
 */
export async function openLog(options: OpenOptions): Promise<{ log: SealedLog; recovered: Recovered }> {
  const { disk, dataKey, olderDataKeys = [] } = options;
  const keys = [dataKey, ...olderDataKeys];
  const mark = await newestSnapshot(disk, keys);
  const found = await recoverSegments(disk, keys, mark?.index ?? 0);
  await removeUnfinished(disk, options.segmentBytes ?? SEGMENT_BYTES);
  const log = new SegmentedLog(options, found, mark);
  return {
    log,
    recovered: {
      hardState: found.hardState,
      snapshot: mark && { ...mark, chunks: () => readSnapshotFile(disk, mark.index, keys) },
      records: found.records,
      cutBytes: found.cutBytes,
    },
  };
}

/**
 * What has a `.tmp` name was being written when the process ended, and nobody relies on it. A spare that is whole is kept: a restart
 * would write megabytes of zeros to make another one.
 */
async function removeUnfinished(disk: Disk, segmentBytes: number): Promise<void> {
  for (const name of await disk.list())
    if (name.endsWith('.tmp') && !(await isSpare(disk, name, segmentBytes))) await disk.remove(name);
}
