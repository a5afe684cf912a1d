import { invalidArchive } from '../errors.ts';
import { ByteReader } from '../tar/byte-reader.ts';

const FRAME_MAGIC = 0xfd2fb528;
/** The low four bits of a skippable frame's magic number can have any value. */
const SKIPPABLE_MAGIC = 0x184d2a50;
const RLE_BLOCK = 1;
const CHECKSUM_BYTES = 4;

/** Reports whether the bytes start with a zstd frame of either kind. */
export function isZstd(start: Buffer): boolean {
  return start.length >= 4 && (start.readUInt32LE() === FRAME_MAGIC || isSkippable(start));
}

const isSkippable = (magic: Buffer): boolean => magic.readUInt32LE() >>> 4 === SKIPPABLE_MAGIC >>> 4;

/**
 * Yields zstd data (RFC 8878) in chunks that never span two frames, and leaves out skippable frames.
 *
 * The decoder of Node.js ends without an error if a chunk continues after the end of a frame. It does decode a frame
 * that starts with a new chunk.
 *
 * @throws {RucheError} If the data ends within a frame, or if something other than a frame follows one.
 */
export async function* splitZstdFrames(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const bytes = new ByteReader(source);
  for (let magic = await bytes.read(4); magic.length > 0; magic = await bytes.read(4)) {
    if (!isZstd(magic)) throw invalidArchive('corrupt zstd data: a frame is followed by other data');
    if (isSkippable(magic)) await skip(bytes, (await readExactly(bytes, 4)).readUInt32LE());
    else yield* readFrame(bytes, magic);
  }
}

/** Yields one chunk for each block. The size field limits a block to 2 MiB. */
async function* readFrame(bytes: ByteReader, magic: Buffer): AsyncGenerator<Buffer> {
  const descriptor = await readExactly(bytes, 1);
  const flags = descriptor.readUInt8();
  const hasChecksum = (flags & 0x04) !== 0;
  let parts = [magic, descriptor, await readExactly(bytes, headerFieldBytes(flags))];
  for (let isLast = false; !isLast; parts = []) {
    const header = await readExactly(bytes, 3);
    const fields = header.readUIntLE(0, 3);
    isLast = (fields & 1) === 1;
    const type = (fields >> 1) & 3;
    parts.push(header, await readExactly(bytes, type === RLE_BLOCK ? 1 : fields >> 3));
    if (isLast && hasChecksum) parts.push(await readExactly(bytes, CHECKSUM_BYTES));
    yield Buffer.concat(parts);
  }
}

/** Returns the length of the fields that follow a frame header descriptor. */
function headerFieldBytes(flags: number): number {
  const isSingleSegment = (flags & 0x20) !== 0;
  const windowBytes = isSingleSegment ? 0 : 1;
  const dictionaryIdBytes = [0, 1, 2, 4][flags & 3] ?? 0;
  const contentSizeBytes = [isSingleSegment ? 1 : 0, 2, 4, 8][flags >> 6] ?? 0;
  return windowBytes + dictionaryIdBytes + contentSizeBytes;
}

async function skip(bytes: ByteReader, length: number): Promise<void> {
  for (let remaining = length; remaining > 0;) {
    const chunk = await bytes.readSome(remaining);
    if (chunk.length === 0) throw truncated();
    remaining -= chunk.length;
  }
}

async function readExactly(bytes: ByteReader, length: number): Promise<Buffer> {
  const buffer = await bytes.read(length);
  if (buffer.length < length) throw truncated();
  return buffer;
}

const truncated = () => invalidArchive('corrupt zstd data: unexpected end of file');
