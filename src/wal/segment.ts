import type { Disk, DiskFile } from './disk.ts';
import { FrameCipher, keyId, TAG_BYTES } from './encryption.ts';
import { encodeFileHeader, encodeFrame, endOfContent, FILE_HEADER_BYTES, FORMAT_VERSION, frameBytes } from './frame.ts';

/** The segment size in bytes. It is small enough that segments can be removed soon after a snapshot. */
export const SEGMENT_BYTES = 8 * 1024 * 1024;

/** Returns the file name of a segment. Names sort in log order. */
export function segmentName(sequence: number): string {
  return `log-${sequence.toString(16).padStart(12, '0')}`;
}

export function segmentSequence(name: string): number | undefined {
  const match = /^log-([0-9a-f]{12})$/.exec(name);
  return match?.[1] === undefined ? undefined : Number.parseInt(match[1], 16);
}

/** A preallocated, zero-filled file that will become the next segment. */
const SPARE_NAME = 'spare.tmp';

/** Preallocates the spare in advance, so that starting the next segment does not require writing megabytes. */
export async function prepareSpare(disk: Disk, segmentBytes: number): Promise<void> {
  const file = await disk.open(SPARE_NAME, { create: true });
  try {
    await file.preallocate(segmentBytes);
  } finally {
    await file.close();
  }
}

const READ_BYTES = 1024 * 1024;

/** Whether `name` is a full-size spare that contains only zeros. After a power loss, it may contain arbitrary data. */
export async function isSpare(disk: Disk, name: string, segmentBytes: number): Promise<boolean> {
  if (name !== SPARE_NAME) return false;
  const file = await disk.open(name, { create: false });
  try {
    if ((await file.size()) !== segmentBytes) return false;
    for (let offset = 0; offset < segmentBytes; offset += READ_BYTES)
      if (endOfContent(await file.read(offset, READ_BYTES)) > 0) return false;
    return true;
  } finally {
    await file.close();
  }
}

/** Appends encrypted frames to the active segment. */
export class SegmentWriter {
  readonly sequence: number;
  /** The data key that encrypts this segment. */
  readonly dataKey: Uint8Array;
  readonly #file: DiskFile;
  readonly #cipher: FrameCipher;
  readonly #seed: Uint8Array;
  readonly #segmentBytes: number;
  #offset = FILE_HEADER_BYTES;
  #frames = 0;
  #link: Uint8Array;
  /** The highest record index in this segment, which determines when the segment can be removed. */
  lastIndex = 0;

  private constructor(
    file: DiskFile,
    options: { sequence: number; dataKey: Uint8Array; segmentBytes: number; seed: Uint8Array },
  ) {
    this.#file = file;
    this.sequence = options.sequence;
    this.dataKey = options.dataKey;
    this.#segmentBytes = options.segmentBytes;
    this.#seed = options.seed;
    this.#cipher = new FrameCipher(options.dataKey, options.seed, 'log');
    this.#link = options.seed;
  }

  /**
   * Creates the next segment and makes the file and its directory entry durable. `previousLink` is the last tag of the
   * previous segment, or zeros for the first segment.
   *
   * @throws {DiskFullError} If the disk is full. The spare keeps the space allocated so far for the next attempt.
   */
  static async create(
    disk: Disk,
    options: {
      sequence: number;
      dataKey: Uint8Array;
      seed: Uint8Array;
      previousLink: Uint8Array;
      segmentBytes: number;
    },
  ): Promise<SegmentWriter> {
    const { sequence, dataKey, seed, previousLink, segmentBytes } = options;
    const spare = await disk.open(SPARE_NAME, { create: true });
    try {
      if ((await spare.size()) < segmentBytes) await spare.preallocate(segmentBytes);
      const header = { version: FORMAT_VERSION, sequence, keyId: keyId(dataKey), seed, link: previousLink };
      await spare.write(0, encodeFileHeader('RUCHELOG', header));
      // Sync before renaming, because recovery treats a segment with an incomplete header as corrupt.
      await spare.sync('segment');
      await disk.rename(SPARE_NAME, segmentName(sequence));
    } finally {
      await spare.close();
    }
    await disk.syncDirectory('segment-name');
    const file = await disk.open(segmentName(sequence), { create: false, syncWrites: 'batch' });
    return new SegmentWriter(file, { sequence, dataKey, segmentBytes, seed });
  }

  /** The tag of the last frame, which is stored in the next segment's header. */
  get link(): Uint8Array {
    return this.#frames === 0 ? this.#seed.subarray(0, TAG_BYTES) : this.#link;
  }

  hasSpaceFor(plaintextBytes: number): boolean {
    return this.#frames === 0 || this.#offset + frameBytes(plaintextBytes + TAG_BYTES) <= this.#segmentBytes;
  }

  /** Writes one frame durably. After a failure, the segment must not be written again, which would reuse the nonce. */
  async append(plaintext: Uint8Array, lastIndex: number): Promise<void> {
    const number = this.#frames + 1;
    const encrypted = this.#cipher.encrypt(number, this.#link, plaintext);
    const frame = encodeFrame(this.#seed, number, encrypted);
    await this.#file.write(this.#offset, frame);
    this.#frames = number;
    this.#offset += frame.length;
    this.#link = encrypted.at(-1) ?? this.#link;
    this.lastIndex = Math.max(this.lastIndex, lastIndex);
  }

  /** Durably removes any partial write after the last complete frame, then closes the file. */
  async truncateAndClose(): Promise<void> {
    await this.#file.truncate(this.#offset);
    await this.#file.sync('truncate');
    await this.#file.close();
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
