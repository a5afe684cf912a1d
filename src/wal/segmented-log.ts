import { assert, RucheError } from '../base/index.ts';
import { encodeBatch, recordBytes } from './batch.ts';
import { type Disk, DiskFull, openListed } from './disk.ts';
import { keyId, SEED_BYTES } from './encryption.ts';
import { walError } from './errors.ts';
import { decodeFileHeader, FILE_HEADER_BYTES, MAX_FRAME_BYTES } from './frame.ts';
import { type HardState, type LogRecord, NO_TERM, type SealedLog, type SnapshotMark } from './log.ts';
import type { OpenOptions } from './open.ts';
import type { RecoveredLog, SegmentContent } from './recover.ts';
import { prepareSpare, SEGMENT_BYTES, SegmentWriter, segmentName, segmentSequence } from './segment.ts';
import {
  nameSnapshot,
  readSnapshotFile,
  snapshotIndex,
  snapshotName,
  type WritingName,
  writeSnapshotFile,
} from './snapshot.ts';

/** Records that share one sync; more wait for the next. Keeps a batch well below the frame limit. */
const MAX_BATCH_BYTES = 4 * 1024 * 1024;
/** What may be written between a reservation and its append: hard states, entries of the owner's own. */
const RESERVED_BESIDES_BYTES = 64 * 1024;
/** What one append brings is one frame at least: a larger one would be written, and refused by the reader. */
const MAX_APPEND_BYTES = MAX_FRAME_BYTES - 64 * 1024;

interface Waiting {
  readonly records: readonly LogRecord[];
  readonly hardState: HardState | undefined;
  readonly sizeBytes: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** The log as segments on a disk: one batch, one write, one sync at a time; whatever arrives meanwhile shares the next. */
export class SegmentedLog implements SealedLog {
  readonly #options: OpenOptions;
  #dataKey: Uint8Array;
  /** All that a file may be sealed with. */
  readonly #keys: Uint8Array[];
  /** Keys of the snapshots that are being written. */
  readonly #snapshotKeys = new Map<WritingName, Uint8Array>();
  #older: SegmentContent[];
  #current: SegmentWriter | undefined;
  /** Whether the current segment holds a batch that was synced. */
  #hasDurableBatch = false;
  #nextSequence: number;
  #link: Uint8Array;
  #lastIndex: number;
  #hardState: HardState | undefined;
  #waiting: Waiting[] = [];
  #writing: Promise<void> | undefined;
  #spare: Promise<void> = Promise.resolve();
  /** Whether the next segment has its room. */
  #isSpareReady = false;
  #failure: Error | undefined;
  #closed = false;

  constructor(options: OpenOptions, found: RecoveredLog, mark: SnapshotMark | undefined) {
    this.#options = options;
    this.#dataKey = options.dataKey;
    this.#keys = [options.dataKey, ...(options.olderDataKeys ?? [])];
    this.#older = [...found.segments];
    this.#nextSequence = found.nextSequence;
    this.#link = found.link;
    this.#hardState = found.hardState;
    this.#lastIndex = found.records.at(-1)?.index ?? mark?.index ?? 0;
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
      this.#waiting.push({ records, hardState, sizeBytes, resolve, reject });
      this.#writing ??= this.#writeAll();
    });
  }

  async #writeAll(): Promise<void> {
    // Begin in a later microtask: appends of the same turn share the first sync.
    await Promise.resolve();
    while (this.#waiting.length > 0 && this.#failure === undefined) {
      const batch = this.#takeBatch();
      try {
        await this.#writeBatch(batch);
        for (const one of batch) one.resolve();
      } catch (error) {
        const outage =
          error instanceof DiskFull ? walError('log-disk-full', { cause: error }) : this.#fail('write', error);
        for (const one of batch) one.reject(outage);
      }
    }
    this.#writing = undefined;
  }

  #takeBatch(): Waiting[] {
    let sizeBytes = 0;
    let count = 0;
    for (const one of this.#waiting) {
      if (count > 0 && sizeBytes + one.sizeBytes > MAX_BATCH_BYTES) break;
      sizeBytes += one.sizeBytes;
      count++;
    }
    return this.#waiting.splice(0, count);
  }

  async #writeBatch(batch: readonly Waiting[]): Promise<void> {
    const records = batch.flatMap((one) => one.records);
    const hardState = batch.findLast((one) => one.hardState !== undefined)?.hardState ?? this.#hardState;
    const lastIndex = records.at(-1)?.index ?? 0;
    const plain = encodeBatch({ records, hardState });
    const segment = await this.#segmentFor(plain.length);
    const synced = this.#options.timeSync?.();
    try {
      await segment.append(plain, lastIndex);
    } catch (error) {
      if (error instanceof DiskFull) await this.#leave(segment);
      throw error;
    } finally {
      synced?.();
    }
    this.#hasDurableBatch = true;
    this.#hardState = hardState;
    if (records.length > 0) this.#lastIndex = lastIndex;
  }

  async #segmentFor(sizeBytes: number): Promise<SegmentWriter> {
    const dataKey = this.#dataKey;
    if (this.#current?.dataKey === dataKey && this.#current.hasRoomFor(sizeBytes)) return this.#current;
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
      this.#older.push({ sequence: full.sequence, lastIndex: full.lastIndex });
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
    if (this.#current?.hasRoomFor(sizeBytes + RESERVED_BESIDES_BYTES) === true) return;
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
      // Without room for a spare the next segment says so itself, when it is needed.
      if (!(error instanceof DiskFull)) this.#fail('spare', error);
    }
  }

  /** Nothing more may be written behind a failed write: its number was used. Goes on in a new segment once there is room. */
  async #leave(segment: SegmentWriter): Promise<void> {
    await segment.cut();
    this.#older.push({ sequence: segment.sequence, lastIndex: segment.lastIndex });
    this.#link = segment.link;
    this.#current = undefined;
    this.#hasDurableBatch = false;
  }

  changeKey(dataKey: Uint8Array): Promise<void> {
    this.#dataKey = dataKey;
    this.#keys.push(dataKey);
    // Repeats the hard state in a new segment: the one before may go then.
    return this.append([]);
  }

  async needsOlderKeys(): Promise<boolean> {
    const key = this.#dataKey;
    if ((this.#current?.dataKey ?? key) !== key) return true;
    for (const writing of this.#snapshotKeys.values()) if (writing !== key) return true;
    return await olderKeyIsNeeded(this.#options.disk, key);
  }

  async writeSnapshot(
    mark: SnapshotMark,
    chunks: AsyncIterable<Uint8Array>,
    keepAfter: number,
    keepOld = 0,
  ): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    assert(keepAfter <= mark.index, 'entries after the snapshot are kept', { keepAfter, index: mark.index });
    await this.#writeSnapshot('snapshot.tmp', mark, chunks, () => Promise.resolve());
    await this.#dropOlder(mark.index, keepAfter, keepOld);
  }

  async installSnapshot(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    // What follows the snapshot's last entry here followed another one. It goes first: beside the snapshot it would count for what comes
    // after that, and alone it is nothing that anybody relies on.
    const end = { index: mark.index, term: NO_TERM, bytes: new Uint8Array(0) };
    await this.#writeSnapshot('arriving.tmp', mark, chunks, () => this.append([end]));
    await this.#dropOlder(mark.index, mark.index);
  }

  readSnapshot(index: number): AsyncGenerator<Uint8Array> {
    return readSnapshotFile(this.#options.disk, index, this.#keys);
  }

  async #writeSnapshot(
    writingName: WritingName,
    mark: SnapshotMark,
    chunks: AsyncIterable<Uint8Array>,
    beforeItCounts: () => Promise<void>,
  ): Promise<void> {
    const { disk, randomBytes } = this.#options;
    const dataKey = this.#dataKey;
    this.#snapshotKeys.set(writingName, dataKey);
    try {
      await writeSnapshotFile(disk, { mark, chunks, dataKey, seed: randomBytes(SEED_BYTES), writingName });
      await beforeItCounts();
      await nameSnapshot(disk, writingName, mark.index);
    } catch (error) {
      const isFull = error instanceof DiskFull;
      if (!isFull && !(error instanceof RucheError)) throw this.#fail('snapshot', error);
      // What there is of it holds the room that the log needs to go on.
      await disk.remove(writingName);
      throw isFull ? walError('log-disk-full', { cause: error }) : error;
    } finally {
      this.#snapshotKeys.delete(writingName);
    }
  }

  async #dropOlder(snapshot: number, keepAfter: number, keepOld = 0): Promise<void> {
    const { disk } = this.#options;
    const older = (await disk.list()).flatMap((name) => snapshotIndex(name) ?? []).filter((index) => index < snapshot);
    for (const index of older.sort((a, b) => b - a).slice(keepOld)) await disk.remove(snapshotName(index));
    for (let [oldest] = this.#older; oldest !== undefined && oldest.lastIndex <= keepAfter; [oldest] = this.#older) {
      // The newest durable batch has the hard state: its segment stays, whatever it holds besides. Appends go on, so look each time.
      if (this.#older.length === 1 && !this.#hasDurableBatch) return;
      await disk.remove(segmentName(oldest.sequence));
      this.#older.shift();
    }
  }

  #fail(operation: string, cause: unknown): Error {
    if (this.#failure === undefined) {
      this.#failure = walError('log-failed', { operation, cause });
      for (const one of this.#waiting.splice(0)) one.reject(this.#failure);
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

/** Whether a file of the log is sealed with another key than this one, or might be after a crash. Reads the head of each. */
async function olderKeyIsNeeded(disk: Disk, dataKey: Uint8Array): Promise<boolean> {
  const id = keyId(dataKey);
  for (const name of await disk.list()) {
    if (!holdsEntries(name)) continue;
    const file = await openListed(disk, name);
    if (file === undefined) continue;
    try {
      const head = await file.read(0, FILE_HEADER_BYTES);
      const header = decodeFileHeader('RUCHELOG', head) ?? decodeFileHeader('RUCHESNP', head);
      if (header === undefined || !Buffer.from(header.keyId).equals(id)) return true;
    } finally {
      await file.close();
    }
  }
  // A removal that is not durable yet is undone by a crash, and the next start reads what is there again.
  await disk.syncDirectory('removed-names');
  return false;
}

/** Whether a file of this name in a log's directory is a segment or a snapshot. */
export function holdsEntries(name: string): boolean {
  return segmentSequence(name) !== undefined || snapshotIndex(name) !== undefined;
}
