import type { RucheError } from '../base/index.ts';
import { type Disk, type DiskFile, openListed } from './disk.ts';
import { findKey, keyId, SEED_BYTES, Sealer, TAG_BYTES } from './encryption.ts';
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

// snapshot file: file header (sequence = index) | frame 1: u64 term, context | frame per chunk | last frame: empty.
// Written under a name of its own and renamed when durable: a snapshot that has its name is whole, or the disk damaged it.
/** One is made here while another arrives. */
export type WritingName = 'snapshot.tmp' | 'arriving.tmp';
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
  readonly writingName: WritingName;
}

/** Writes a snapshot durably, under the name of one that is being written. */
export async function writeSnapshotFile(disk: Disk, options: SnapshotToWrite): Promise<void> {
  const { mark, chunks, dataKey, seed, writingName } = options;
  const file = await disk.open(writingName, { create: true });
  try {
    await file.truncate(0);
    const header = { version: FORMAT_VERSION, sequence: mark.index, keyId: keyId(dataKey), seed };
    await file.write(0, encodeFileHeader('RUCHESNP', { ...header, link: new Uint8Array(TAG_BYTES) }));
    const writer = new FrameWriter(file, new Sealer(dataKey, seed, 'snapshot'), seed);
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

/** Makes a written snapshot count, durably. Leaves the one before in place. */
export async function nameSnapshot(disk: Disk, writingName: WritingName, index: number): Promise<void> {
  await disk.rename(writingName, snapshotName(index));
  await disk.syncDirectory('snapshot-name');
}

class FrameWriter {
  readonly #file: DiskFile;
  readonly #sealer: Sealer;
  readonly #seed: Uint8Array;
  #offset = FILE_HEADER_BYTES;
  #number = 0;
  #link: Uint8Array;

  constructor(file: DiskFile, sealer: Sealer, seed: Uint8Array) {
    this.#file = file;
    this.#sealer = sealer;
    this.#seed = seed;
    this.#link = seed;
  }

  async write(plain: Uint8Array): Promise<void> {
    this.#number++;
    const sealed = this.#sealer.seal(this.#number, this.#link, plain);
    const frame = encodeFrame(this.#seed, this.#number, sealed);
    await this.#file.write(this.#offset, frame);
    this.#offset += frame.length;
    this.#link = sealed.at(-1) ?? this.#link;
  }
}

/** The mark of the newest snapshot, if there is one. Reads its head only; `readSnapshotFile` checks all of it. */
export async function newestSnapshot(disk: Disk, keys: readonly Uint8Array[]): Promise<SnapshotMark | undefined> {
  const indexes = (await disk.list()).flatMap((name) => snapshotIndex(name) ?? []);
  if (indexes.length === 0) return undefined;
  const index = Math.max(...indexes);
  const frames = readFrames(disk, index, keys);
  try {
    const { value } = await frames.next();
    if (value === undefined || value.length < TERM_BYTES)
      throw damagedSnapshot(index, FILE_HEADER_BYTES, 'it has no beginning');
    const term = Number(Buffer.from(value).readBigUInt64BE(0));
    return { index, term, ...(value.length === TERM_BYTES ? {} : { context: value.subarray(TERM_BYTES) }) };
  } finally {
    await frames.return(undefined);
  }
}

/** The chunks as they were given. Throws `log-damaged` where one is not whole or the end is missing, `snapshot-gone` where there is none. */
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
  const file = await openListed(disk, name);
  if (file === undefined) throw walError('snapshot-gone', { index });
  try {
    const header = decodeFileHeader('RUCHESNP', await file.read(0, FILE_HEADER_BYTES));
    if (header === undefined || header.sequence !== index)
      throw damagedSnapshot(index, 0, 'its header is not readable');
    if (header.version > FORMAT_VERSION) {
      throw walError('log-newer-format', { file: name, version: header.version, newest: FORMAT_VERSION });
    }
    const dataKey = findKey(keys, header.keyId);
    if (dataKey === undefined) throw walError('log-wrong-key', { file: name });
    const seed = Uint8Array.from(header.seed.subarray(0, SEED_BYTES));
    const sealer = new Sealer(dataKey, seed, 'snapshot');
    let link: Uint8Array = seed;
    let at = FILE_HEADER_BYTES;
    for (let number = 1; ; number++) {
      const frame = frameHeaderAt(await file.read(at, FRAME_HEADER_BYTES), 0, seed);
      if (frame === undefined || frame.number !== number) throw damagedSnapshot(index, at, 'a piece of it is missing');
      const sealed = await file.read(at + FRAME_HEADER_BYTES, frame.length);
      const plain = sealed.length === frame.length ? sealer.open(number, link, sealed) : undefined;
      if (plain === undefined) throw damagedSnapshot(index, at, 'a piece of it is not whole');
      if (plain.length === 0) return undefined;
      yield plain;
      link = sealed.subarray(sealed.length - TAG_BYTES);
      at += frameBytes(frame.length);
    }
  } finally {
    await file.close();
  }
}

function damagedSnapshot(index: number, offset: number, reason: string): RucheError {
  return walError('log-damaged', { file: snapshotName(index), offset, reason });
}
