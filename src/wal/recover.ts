import type { RucheError } from '../base/index.ts';
import { decodeBatch } from './batch.ts';
import type { Disk, DiskFile } from './disk.ts';
import { FrameCipher, findKey, TAG_BYTES } from './encryption.ts';
import { walError } from './errors.ts';
import {
  decodeFileHeader,
  endOfContent,
  FILE_HEADER_BYTES,
  FORMAT_VERSION,
  FRAME_HEADER_BYTES,
  findLaterFrame,
  frameBytes,
  frameHeaderAt,
} from './frame.ts';
import { type HardState, type LogRecord, NO_TERM } from './log.ts';
import { segmentName, segmentSequence } from './segment.ts';

/** A segment's sequence number and the highest record index that it contains. */
export interface SegmentInfo {
  readonly sequence: number;
  readonly lastIndex: number;
}

export interface RecoveredLog {
  readonly records: LogRecord[];
  readonly hardState: HardState | undefined;
  readonly segments: readonly SegmentInfo[];
  readonly nextSequence: number;
  readonly link: Uint8Array;
  readonly truncatedBytes: number;
}

/**
 * Reads all segments and recovers the log.
 *
 * Only the final batch of the last segment may be damaged, because a crash may have interrupted its write. That batch
 * is truncated, and the rest is durable before this function returns. Bit rot in the last synced batch looks the same
 * as a torn write and is truncated too; no single log can distinguish the two.
 *
 * @throws {RucheError} `log-corrupt` for any earlier damage. No file is modified in that case.
 */
export async function recoverSegments(
  disk: Disk,
  keys: readonly Uint8Array[],
  snapshotIndex: number,
): Promise<RecoveredLog> {
  const sequences = contiguousTail((await disk.list()).flatMap((name) => segmentSequence(name) ?? []));
  const records: LogRecord[] = [];
  const segments: SegmentInfo[] = [];
  let hardState: HardState | undefined;
  let link: Uint8Array = new Uint8Array(TAG_BYTES);
  let truncatedBytes = 0;
  let previous: Uint8Array | undefined;
  for (const [position, sequence] of sequences.entries()) {
    const isLast = position === sequences.length - 1;
    const file = await disk.open(segmentName(sequence), { create: false });
    try {
      const read = await readSegment(file, { sequence, keys, previous, isLast });
      for (const batch of read.batches) {
        for (const record of batch.records)
          applyRecord(records, record, { file: segmentName(sequence), snapshotIndex });
        hardState = batch.hardState ?? hardState;
      }
      truncatedBytes += read.truncatedBytes;
      link = read.link;
      previous = read.link;
      segments.push({ sequence, lastIndex: read.lastIndex });
    } finally {
      await file.close();
    }
  }
  const first = records[0];
  if (first !== undefined && first.index > snapshotIndex + 1) {
    throw corruptionError(
      segmentName(sequences[0] ?? 0),
      0,
      `entries ${snapshotIndex + 1} to ${first.index - 1} are missing`,
    );
  }
  return {
    records: records.filter((record) => record.index > snapshotIndex),
    hardState,
    segments,
    nextSequence: (sequences.at(-1) ?? 0) + 1,
    link,
    truncatedBytes,
  };
}

/**
 * Returns the last contiguous run of sequence numbers. A crash may undo segment removals in any order, so segments
 * before a gap were already meant to be removed.
 */
function contiguousTail(sequences: number[]): number[] {
  const sorted = sequences.sort((a, b) => a - b);
  let start = sorted.length - 1;
  while (start > 0 && sorted[start - 1] === (sorted[start] ?? 0) - 1) start--;
  return sorted.slice(Math.max(0, start));
}

/** A record replaces the one at its index and all later ones (Raft's conflict rule). `NO_TERM` only truncates. */
function applyRecord(records: LogRecord[], record: LogRecord, context: { file: string; snapshotIndex: number }): void {
  const last = records.at(-1);
  const first = records[0];
  if (first !== undefined && record.index <= (last?.index ?? 0))
    records.length = Math.max(0, record.index - first.index);
  if (record.term === NO_TERM) return;
  if (last !== undefined && record.index > last.index + 1) {
    if (record.index > context.snapshotIndex + 1)
      throw corruptionError(context.file, 0, `entry ${record.index} follows entry ${last.index}`);
    // A snapshot installed from another member covers the gap.
    records.length = 0;
  }
  records.push(record);
}

interface SegmentRead {
  readonly batches: ReadonlyArray<ReturnType<typeof decodeBatch>>;
  readonly link: Uint8Array;
  readonly lastIndex: number;
  readonly truncatedBytes: number;
}

async function readSegment(
  file: DiskFile,
  options: { sequence: number; keys: readonly Uint8Array[]; previous: Uint8Array | undefined; isLast: boolean },
): Promise<SegmentRead> {
  const name = segmentName(options.sequence);
  const bytes = await file.read(0, await file.size());
  const header = decodeFileHeader('RUCHELOG', bytes);
  if (header === undefined || header.sequence !== options.sequence) {
    throw corruptionError(name, 0, 'the file header is invalid');
  }
  if (header.version > FORMAT_VERSION) {
    throw walError('log-newer-format', { file: name, version: header.version, newest: FORMAT_VERSION });
  }
  const dataKey = findKey(options.keys, header.keyId);
  if (dataKey === undefined) throw walError('log-wrong-key', { file: name });
  if (options.previous !== undefined && !Buffer.from(header.link).equals(options.previous)) {
    throw corruptionError(name, 0, "the segment's link does not match the end of the previous segment");
  }
  const cipher = new FrameCipher(dataKey, header.seed, 'log');
  const batches: ReturnType<typeof decodeBatch>[] = [];
  let link: Uint8Array = header.seed;
  let lastIndex = 0;
  let offset = FILE_HEADER_BYTES;
  for (let number = 1; ; number++) {
    const frame = frameHeaderAt(bytes, offset, header.seed);
    const ciphertext = frame && bytes.subarray(offset + FRAME_HEADER_BYTES, offset + FRAME_HEADER_BYTES + frame.length);
    const plaintext =
      frame && frame.number === number && ciphertext ? cipher.decrypt(number, link, ciphertext) : undefined;
    if (frame === undefined || ciphertext === undefined || plaintext === undefined) {
      const truncatedBytes = await truncateTail(
        { file, name, bytes, seed: header.seed, isLast: options.isLast },
        offset,
      );
      return { batches, link: number === 1 ? header.seed.subarray(0, TAG_BYTES) : link, lastIndex, truncatedBytes };
    }
    const batch = decodeBatch(plaintext);
    batches.push(batch);
    lastIndex = Math.max(lastIndex, batch.records.at(-1)?.index ?? 0);
    link = ciphertext.subarray(ciphertext.length - TAG_BYTES);
    offset += frameBytes(frame.length);
  }
}

/**
 * Discards what follows the last valid batch, which ends at `offset`, and returns the size of the incomplete batch there.
 * A crash can interrupt only the last write to the last segment, so anything else is corruption.
 */
async function truncateTail(
  segment: { file: DiskFile; name: string; bytes: Uint8Array; seed: Uint8Array; isLast: boolean },
  offset: number,
): Promise<number> {
  const { file, name, bytes, seed, isLast } = segment;
  const incompleteBytes = Math.max(0, endOfContent(bytes) - offset);
  if (incompleteBytes > 0) {
    const later = findLaterFrame(bytes, offset, seed);
    if (later !== undefined)
      throw corruptionError(name, offset, `a batch is unreadable, but another batch follows at byte ${later}`);
    if (!isLast) throw corruptionError(name, offset, 'a batch is incomplete, but a later segment exists');
  }
  if (isLast) await truncateAndSync(file, bytes, offset);
  return incompleteBytes;
}

/**
 * Truncates the last segment after its last valid batch and syncs it.
 *
 * This must happen before the next segment starts, because a torn or missing batch in an earlier segment counts as
 * corruption. The sync is needed even without truncation, since a killed process may not have synced its last batch.
 * The preallocated zeros are removed too, or every restart would leave a full-size segment behind.
 */
async function truncateAndSync(file: DiskFile, bytes: Uint8Array, offset: number): Promise<void> {
  if (offset < bytes.length) await file.truncate(offset);
  await file.sync('truncate');
}

function corruptionError(file: string, offset: number, reason: string): RucheError {
  return walError('log-corrupt', { file, offset, reason });
}
