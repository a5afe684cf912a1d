import type { Disk } from './disk.ts';
import type { EncryptedLog, OpenOptions, RecoveredState } from './log.ts';
import { recoverSegments } from './recover.ts';
import { isSpare, SEGMENT_BYTES } from './segment.ts';
import { SegmentedLog } from './segmented-log.ts';
import { newestSnapshot, readSnapshotFile } from './snapshot.ts';

/**
 * Opens the log in a directory, or creates an empty one. Truncates a torn final batch.
 *
 * @throws {RucheError} `log-corrupt`, `log-wrong-key` or `log-newer-format` if the existing files cannot be used. No
 *   file is modified in that case.
 */
export async function openLog(options: OpenOptions): Promise<{ log: EncryptedLog; recovered: RecoveredState }> {
  const { disk, dataKey, olderDataKeys = [] } = options;
  const keys = [dataKey, ...olderDataKeys];
  const mark = await newestSnapshot(disk, keys);
  const recoveredLog = await recoverSegments(disk, keys, mark?.index ?? 0);
  await removeTempFiles(disk, options.segmentBytes ?? SEGMENT_BYTES);
  const log = new SegmentedLog(options, recoveredLog, mark);
  return {
    log,
    recovered: {
      hardState: recoveredLog.hardState,
      snapshot: mark && { ...mark, chunks: () => readSnapshotFile(disk, mark.index, keys) },
      records: recoveredLog.records,
      truncatedBytes: recoveredLog.truncatedBytes,
    },
  };
}

/**
 * Removes the `.tmp` files that a previous process left unfinished. An intact spare segment is kept, because recreating
 * it would write megabytes of zeros on every restart.
 */
async function removeTempFiles(disk: Disk, segmentBytes: number): Promise<void> {
  for (const name of await disk.list())
    if (name.endsWith('.tmp') && !(await isSpare(disk, name, segmentBytes))) await disk.remove(name);
}
