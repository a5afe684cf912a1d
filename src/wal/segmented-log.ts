import { assert, RucheError } from '../base/index.ts';
import { encodeBatch, recordBytes } from './batch.ts';
import { type Disk, DiskFullError, openIfExists } from './disk.ts';
import { keyId, SEED_BYTES } from './encryption.ts';
import { walError } from './errors.ts';
import { decodeFileHeader, FILE_HEADER_BYTES, MAX_FRAME_BYTES } from './frame.ts';
import {
  type EncryptedLog,
  type HardState,
  type LogRecord,
  NO_TERM,
  type OpenOptions,
  type SnapshotMark,
} from './log.ts';
import type { RecoveredLog, SegmentInfo } from './recover.ts';
import { prepareSpare, SEGMENT_BYTES, SegmentWriter, segmentName, segmentSequence } from './segment.ts';
import {
  commitSnapshotFile,
  readSnapshotFile,
  type SnapshotTempName,
  snapshotIndex,
  snapshotName,
  writeSnapshotFile,
} from './snapshot.ts';

/** Maximum size in bytes of the records that share one sync. This keeps a batch well below the frame size limit. */
const MAX_BATCH_BYTES = 4 * 1024 * 1024;
/** Extra space for hard states and internal entries, which may be written between a reservation and its append. */
const RESERVATION_MARGIN_BYTES = 64 * 1024;
/** An append is never split across frames, and the reader rejects oversized frames. */
const MAX_APPEND_BYTES = MAX_FRAME_BYTES - 64 * 1024;

interface PendingAppend {
  readonly records: readonly LogRecord[];
  readonly hardState: HardState | undefined;
  readonly sizeBytes: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** A write-ahead log stored as segment files. Appends that arrive while a batch is written form the next batch. */
export class SegmentedLog implements EncryptedLog {
  readonly #options: OpenOptions;
  #dataKey: Uint8Array;
  /** Every data key that an existing file may be encrypted with. */
  readonly #keys: Uint8Array[];
  /** The data keys of the snapshots that are being written, by temporary file name. */
  readonly #snapshotKeys = new Map<SnapshotTempName, Uint8Array>();
  #olderSegments: SegmentInfo[];
  #current: SegmentWriter | undefined;
  /** Whether the current segment contains a synced batch. */
  #hasDurableBatch = false;
  #nextSequence: number;
  #link: Uint8Array;
  #lastIndex: number;
  #hardState: HardState | undefined;
  #pending: PendingAppend[] = [];
  #writing: Promise<void> | undefined;
  #spare: Promise<void> = Promise.resolve();
  /** Whether the space for the next segment has been preallocated. */
  #isSpareReady = false;
  #failure: Error | undefined;
  #closed = false;

  constructor(options: OpenOptions, recovered: RecoveredLog, mark: SnapshotMark | undefined) {
    this.#options = options;
    this.#dataKey = options.dataKey;
    this.#keys = [options.dataKey, ...(options.olderDataKeys ?? [])];
    this.#olderSegments = [...recovered.segments];
    this.#nextSequence = recovered.nextSequence;
    this.#link = recovered.link;
    this.#hardState = recovered.hardState;
    this.#lastIndex = recovered.records.at(-1)?.index ?? mark?.index ?? 0;
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  append(records: readonly LogRecord[], hardState?: HardState): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#closed) return Promise.reject(walError('log-closed'));
    const sizeBytes = records.reduce((sum, record) => sum + recordBytes(record), 0);
    if (sizeBytes > MAX_APPEND_BYTES) {
      return Promise.reject(walError('log-entry-too-large', { sizeBytes, limitBytes: MAX_APPEND_BYTES }));
    }
    return new Promise((resolve, reject) => {
      this.#pending.push({ records, hardState, sizeBytes, resolve, reject });
      this.#writing ??= this.#writeAll();
    });
  }

  async #writeAll(): Promise<void> {
    // Yield for one microtask so that appends from the same tick share the first sync.
    await Promise.resolve();
    while (this.#pending.length > 0 && this.#failure === undefined) {
      const batch = this.#dequeueBatch();
      try {
        await this.#writeBatch(batch);
        for (const pending of batch) pending.resolve();
      } catch (error) {
        const failure =
          error instanceof DiskFullError ? walError('log-disk-full', { cause: error }) : this.#fail('write', error);
        for (const pending of batch) pending.reject(failure);
      }
    }
    this.#writing = undefined;
  }

  #dequeueBatch(): PendingAppend[] {
    let sizeBytes = 0;
    let count = 0;
    for (const pending of this.#pending) {
      if (count > 0 && sizeBytes + pending.sizeBytes > MAX_BATCH_BYTES) break;
      sizeBytes += pending.sizeBytes;
      count++;
    }
    return this.#pending.splice(0, count);
  }

  async #writeBatch(batch: readonly PendingAppend[]): Promise<void> {
    const records = batch.flatMap((pending) => pending.records);
    const hardState = batch.findLast((pending) => pending.hardState !== undefined)?.hardState ?? this.#hardState;
    const lastIndex = records.at(-1)?.index ?? 0;
    const plaintext = encodeBatch({ records, hardState });
    const segment = await this.#segmentFor(plaintext.length);
    const stopTimer = this.#options.timeSync?.();
    try {
      await segment.append(plaintext, lastIndex);
    } catch (error) {
      if (error instanceof DiskFullError) await this.#abandonSegment(segment);
      throw error;
    } finally {
      stopTimer?.();
    }
    this.#hasDurableBatch = true;
    this.#hardState = hardState;
    if (records.length > 0) this.#lastIndex = lastIndex;
  }

  async #segmentFor(sizeBytes: number): Promise<SegmentWriter> {
    const dataKey = this.#dataKey;
    if (this.#current?.dataKey === dataKey && this.#current.hasSpaceFor(sizeBytes)) return this.#current;
    await this.#spare;
    if (this.#failure !== undefined) throw this.#failure;
    const { disk, randomBytes, segmentBytes = SEGMENT_BYTES } = this.#options;
    const previousLink = this.#current?.link ?? this.#link;
    const seed = randomBytes(SEED_BYTES);
    const next = await SegmentWriter.create(disk, {
      sequence: this.#nextSequence,
      dataKey,
      seed,
      previousLink,
      segmentBytes,
    });
    const full = this.#current;
    if (full !== undefined) {
      this.#olderSegments.push({ sequence: full.sequence, lastIndex: full.lastIndex });
      await full.close();
    }
    this.#current = next;
    this.#hasDurableBatch = false;
    this.#nextSequence++;
    this.#isSpareReady = false;
    this.#spare = this.#prepareSpare();
    return next;
  }

  async reserve(sizeBytes: number): Promise<void> {
    if (this.#current?.hasSpaceFor(sizeBytes + RESERVATION_MARGIN_BYTES) === true) return;
    await this.#spare;
    if (!this.#isSpareReady) this.#spare = this.#prepareSpare();
    await this.#spare;
    if (this.#failure !== undefined) throw this.#failure;
    if (!this.#isSpareReady) throw walError('log-disk-full');
  }

  async #prepareSpare(): Promise<void> {
    const { disk, segmentBytes = SEGMENT_BYTES } = this.#options;
    try {
      await prepareSpare(disk, segmentBytes);
      this.#isSpareReady = true;
    } catch (error) {
      // A full disk is not fatal here. It is reported when the next segment is needed.
      if (!(error instanceof DiskFullError)) this.#fail('spare', error);
    }
  }

  /** Abandons a segment after a failed write, because the nonce must not be reused. Writing resumes in a new one. */
  async #abandonSegment(segment: SegmentWriter): Promise<void> {
    await segment.truncateAndClose();
    this.#olderSegments.push({ sequence: segment.sequence, lastIndex: segment.lastIndex });
    this.#link = segment.link;
    this.#current = undefined;
    this.#hasDurableBatch = false;
  }

  rotateKey(dataKey: Uint8Array): Promise<void> {
    this.#dataKey = dataKey;
    this.#keys.push(dataKey);
    // Rewrite the hard state in a new segment, so that the previous segment can be removed.
    return this.append([]);
  }

  async needsOlderKeys(): Promise<boolean> {
    const key = this.#dataKey;
    if ((this.#current?.dataKey ?? key) !== key) return true;
    for (const writing of this.#snapshotKeys.values()) if (writing !== key) return true;
    return await anyFileNeedsOlderKey(this.#options.disk, key);
  }

  async writeSnapshot(
    mark: SnapshotMark,
    chunks: AsyncIterable<Uint8Array>,
    keepAfter: number,
    keepOld = 0,
  ): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    assert(keepAfter <= mark.index, 'entries after the snapshot index must be retained', {
      keepAfter,
      index: mark.index,
    });
    await this.#writeSnapshot('snapshot.tmp', mark, chunks, () => Promise.resolve());
    await this.#compact(mark.index, keepAfter, keepOld);
  }

  async installSnapshot(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    // Local records after the snapshot's index belong to a divergent history. Truncate them before committing the
    // snapshot, or recovery would treat them as its continuation. A crash after the truncation alone is harmless,
    // because nothing relies on those records.
    const truncationMarker = { index: mark.index, term: NO_TERM, bytes: new Uint8Array(0) };
    await this.#writeSnapshot('incoming.tmp', mark, chunks, () => this.append([truncationMarker]));
    await this.#compact(mark.index, mark.index);
  }

  readSnapshot(index: number): AsyncGenerator<Uint8Array> {
    return readSnapshotFile(this.#options.disk, index, this.#keys);
  }

  async #writeSnapshot(
    tempName: SnapshotTempName,
    mark: SnapshotMark,
    chunks: AsyncIterable<Uint8Array>,
    beforeCommit: () => Promise<void>,
  ): Promise<void> {
    const { disk, randomBytes } = this.#options;
    const dataKey = this.#dataKey;
    this.#snapshotKeys.set(tempName, dataKey);
    try {
      await writeSnapshotFile(disk, { mark, chunks, dataKey, seed: randomBytes(SEED_BYTES), tempName });
      await beforeCommit();
      await commitSnapshotFile(disk, tempName, mark.index);
    } catch (error) {
      const isFull = error instanceof DiskFullError;
      if (!isFull && !(error instanceof RucheError)) throw this.#fail('snapshot', error);
      // Remove the partial file to free the space that the log needs.
      await disk.remove(tempName);
      throw isFull ? walError('log-disk-full', { cause: error }) : error;
    } finally {
      this.#snapshotKeys.delete(tempName);
    }
  }

  async #compact(snapshot: number, keepAfter: number, keepOld = 0): Promise<void> {
    const { disk } = this.#options;
    const older = (await disk.list()).flatMap((name) => snapshotIndex(name) ?? []).filter((index) => index < snapshot);
    for (const index of older.sort((a, b) => b - a).slice(keepOld)) await disk.remove(snapshotName(index));
    for (
      let [oldest] = this.#olderSegments;
      oldest !== undefined && oldest.lastIndex <= keepAfter;
      [oldest] = this.#olderSegments
    ) {
      // The newest durable batch contains the hard state, so its segment must be kept. Appends run concurrently, so
      // check on every iteration.
      if (this.#olderSegments.length === 1 && !this.#hasDurableBatch) return;
      await disk.remove(segmentName(oldest.sequence));
      this.#olderSegments.shift();
    }
  }

  #fail(operation: string, cause: unknown): Error {
    if (this.#failure === undefined) {
      this.#failure = walError('log-failed', { operation, cause });
      for (const pending of this.#pending.splice(0)) pending.reject(this.#failure);
      this.#options.onFatal(this.#failure);
    }
    return this.#failure;
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#writing;
    await this.#spare;
    await this.#current?.close();
    this.#current = undefined;
  }
}

/** Reads the file headers and reports whether any file needs a key other than `dataKey`, or could after a crash. */
async function anyFileNeedsOlderKey(disk: Disk, dataKey: Uint8Array): Promise<boolean> {
  const id = keyId(dataKey);
  for (const name of await disk.list()) {
    if (!isLogFileName(name)) continue;
    const file = await openIfExists(disk, name);
    if (file === undefined) continue;
    try {
      const head = await file.read(0, FILE_HEADER_BYTES);
      const header = decodeFileHeader('RUCHELOG', head) ?? decodeFileHeader('RUCHESNP', head);
      if (header === undefined || !Buffer.from(header.keyId).equals(id)) return true;
    } finally {
      await file.close();
    }
  }
  // Make removals durable. Otherwise a crash could restore a file that needs an older key.
  await disk.syncDirectory('removed-names');
  return false;
}

/** Reports whether `name` is the file name of a segment or a snapshot. */
export function isLogFileName(name: string): boolean {
  return segmentSequence(name) !== undefined || snapshotIndex(name) !== undefined;
}
