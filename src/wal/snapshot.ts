import type { RucheError } from '../base/index.ts';
import { type Disk, type DiskFile, openIfExists } from './disk.ts';
import { FrameCipher, findKey, keyId, SEED_BYTES, TAG_BYTES } from './encryption.ts';
import { walError } from './errors.ts';
import {
  decodeFileHeader,
  encodeFileHeader,
  encodeFrame,
  FILE_HEADER_BYTES,
  FORMAT_VERSION,
  FRAME_HEADER_BYTES,
  frameBytes,
  frameHeaderAt,
} from './frame.ts';
import type { SnapshotMark } from './log.ts';

// Snapshot file layout:
// file header (sequence = index) | frame 1: u64 term, context | one frame per chunk | empty last frame
//
// A snapshot is written under a temporary name and renamed once it is durable. A file with its final name is therefore
// complete unless the disk has corrupted it.
/** Temporary file names. There are two because a local snapshot may be written while another is being received. */
export type SnapshotTempName = 'snapshot.tmp' | 'incoming.tmp';
const TERM_BYTES = 8;

export function snapshotName(index: number): string {
  return `snapshot-${index.toString(16).padStart(12, '0')}`;
}

export function snapshotIndex(name: string): number | undefined {
  const match = /^snapshot-([0-9a-f]{12})$/.exec(name);
  return match?.[1] === undefined ? undefined : Number.parseInt(match[1], 16);
}

export interface SnapshotToWrite {
  readonly mark: SnapshotMark;
  readonly chunks: AsyncIterable<Uint8Array>;
  readonly dataKey: Uint8Array;
  readonly seed: Uint8Array;
  readonly tempName: SnapshotTempName;
}

/** Writes a snapshot durably under its temporary name. */
export async function writeSnapshotFile(disk: Disk, options: SnapshotToWrite): Promise<void> {
  const { mark, chunks, dataKey, seed, tempName } = options;
  const file = await disk.open(tempName, { create: true });
  try {
    await file.truncate(0);
    const header = { version: FORMAT_VERSION, sequence: mark.index, keyId: keyId(dataKey), seed };
    await file.write(0, encodeFileHeader('RUCHESNP', { ...header, link: new Uint8Array(TAG_BYTES) }));
    const writer = new FrameWriter(file, new FrameCipher(dataKey, seed, 'snapshot'), seed);
    const { context = new Uint8Array(0) } = mark;
    const first = Buffer.alloc(TERM_BYTES + context.length);
    first.writeBigUInt64BE(BigInt(mark.term));
    first.set(context, TERM_BYTES);
    await writer.write(first);
    for await (const chunk of chunks) if (chunk.length > 0) await writer.write(chunk);
    await writer.write(new Uint8Array(0));
    await file.sync('snapshot');
  } finally {
    await file.close();
  }
}

/** Durably renames a written snapshot to its final name. Older snapshots are left in place. */
export async function commitSnapshotFile(disk: Disk, tempName: SnapshotTempName, index: number): Promise<void> {
  await disk.rename(tempName, snapshotName(index));
  await disk.syncDirectory('snapshot-name');
}

class FrameWriter {
  readonly #file: DiskFile;
  readonly #cipher: FrameCipher;
  readonly #seed: Uint8Array;
  #offset = FILE_HEADER_BYTES;
  #number = 0;
  #link: Uint8Array;

  constructor(file: DiskFile, cipher: FrameCipher, seed: Uint8Array) {
    this.#file = file;
    this.#cipher = cipher;
    this.#seed = seed;
    this.#link = seed;
  }

  async write(plaintext: Uint8Array): Promise<void> {
    this.#number++;
    const ciphertext = this.#cipher.encrypt(this.#number, this.#link, plaintext);
    const frame = encodeFrame(this.#seed, this.#number, ciphertext);
    await this.#file.write(this.#offset, frame);
    this.#offset += frame.length;
    this.#link = ciphertext.at(-1) ?? this.#link;
  }
}

/** Returns the mark of the newest snapshot, if any. Reads only the first frame; `readSnapshotFile` checks the rest. */
export async function newestSnapshot(disk: Disk, keys: readonly Uint8Array[]): Promise<SnapshotMark | undefined> {
  const indexes = (await disk.list()).flatMap((name) => snapshotIndex(name) ?? []);
  if (indexes.length === 0) return undefined;
  const index = Math.max(...indexes);
  const frames = readFrames(disk, index, keys);
  try {
    const { value } = await frames.next();
    if (value === undefined || value.length < TERM_BYTES)
      throw corruptSnapshotError(index, FILE_HEADER_BYTES, 'the metadata frame is missing');
    const term = Number(Buffer.from(value).readBigUInt64BE(0));
    return { index, term, ...(value.length === TERM_BYTES ? {} : { context: value.subarray(TERM_BYTES) }) };
  } finally {
    await frames.return(undefined);
  }
}

/**
 * Yields the chunks of a snapshot as they were written.
 *
 * @throws {RucheError} `log-corrupt` if a chunk is damaged or the file is truncated, or `snapshot-replaced` if the file
 *   does not exist.
 */
export async function* readSnapshotFile(
  disk: Disk,
  index: number,
  keys: readonly Uint8Array[],
): AsyncGenerator<Uint8Array> {
  let first = true;
  for await (const frame of readFrames(disk, index, keys)) {
    if (!first) yield frame;
    first = false;
  }
}

async function* readFrames(
  disk: Disk,
  index: number,
  keys: readonly Uint8Array[],
): AsyncGenerator<Uint8Array, undefined> {
  const name = snapshotName(index);
  const file = await openIfExists(disk, name);
  if (file === undefined) throw walError('snapshot-replaced', { index });
  try {
    const header = decodeFileHeader('RUCHESNP', await file.read(0, FILE_HEADER_BYTES));
    if (header === undefined || header.sequence !== index)
      throw corruptSnapshotError(index, 0, 'the file header is invalid');
    if (header.version > FORMAT_VERSION) {
      throw walError('log-newer-format', { file: name, version: header.version, newest: FORMAT_VERSION });
    }
    const dataKey = findKey(keys, header.keyId);
    if (dataKey === undefined) throw walError('log-wrong-key', { file: name });
    const seed = Uint8Array.from(header.seed.subarray(0, SEED_BYTES));
    const cipher = new FrameCipher(dataKey, seed, 'snapshot');
    let link: Uint8Array = seed;
    let offset = FILE_HEADER_BYTES;
    for (let number = 1; ; number++) {
      const frame = frameHeaderAt(await file.read(offset, FRAME_HEADER_BYTES), 0, seed);
      if (frame === undefined || frame.number !== number)
        throw corruptSnapshotError(index, offset, 'a frame is missing');
      const ciphertext = await file.read(offset + FRAME_HEADER_BYTES, frame.length);
      const plaintext = ciphertext.length === frame.length ? cipher.decrypt(number, link, ciphertext) : undefined;
      if (plaintext === undefined)
        throw corruptSnapshotError(index, offset, 'a frame is truncated or failed authentication');
      if (plaintext.length === 0) return undefined;
      yield plaintext;
      link = ciphertext.subarray(ciphertext.length - TAG_BYTES);
      offset += frameBytes(frame.length);
    }
  } finally {
    await file.close();
  }
}

function corruptSnapshotError(index: number, offset: number, reason: string): RucheError {
  return walError('log-corrupt', { file: snapshotName(index), offset, reason });
}
