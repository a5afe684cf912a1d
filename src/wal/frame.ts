import { hash } from 'node:crypto';
import { assert } from '../base/index.ts';
import { KEY_ID_BYTES, SEED_BYTES, TAG_BYTES } from './encryption.ts';

/** The format version that is written. Readers accept this version and, once one exists, the previous version. */
export const FORMAT_VERSION = 1;

// File header:
// | 8 magic | u16 version | u16 zero | u32 zero | u64 sequence | 8 key ID | 32 seed | 16 link |
// `sequence` is the segment number or the snapshot index. `link` is the last tag of the previous segment, which chains
// the files together, or zeros if there is none.
//
// Frame:
// | u32 magic | u32 length | u64 number | 8 checksum | length bytes: ciphertext and 16 tag | zero padding to 8 |
// The checksum covers the seed, number and length, so an intact header can be recognized at any offset. Frame numbers
// start at 1 in each file.
export const FILE_HEADER_BYTES = 8 + 2 + 2 + 4 + 8 + KEY_ID_BYTES + SEED_BYTES + TAG_BYTES;
export const FRAME_HEADER_BYTES = 24;
const FRAME_ALIGNMENT_BYTES = 8;
const FRAME_MAGIC = 0x52_46_52_31;

/** Both the writer and the reader reject larger frames, so that a corrupt length field cannot exhaust memory. */
export const MAX_FRAME_BYTES = 16 * 1024 * 1024;

export interface FileHeader {
  readonly version: number;
  readonly sequence: number;
  readonly keyId: Uint8Array;
  readonly seed: Uint8Array;
  readonly link: Uint8Array;
}

export type FileKind = 'RUCHELOG' | 'RUCHESNP';

export function encodeFileHeader(kind: FileKind, header: FileHeader): Uint8Array {
  const bytes = Buffer.alloc(FILE_HEADER_BYTES);
  bytes.write(kind, 0, 'latin1');
  bytes.writeUInt16BE(header.version, 8);
  writeUint64(bytes, header.sequence, 16);
  bytes.set(header.keyId, 24);
  bytes.set(header.seed, 24 + KEY_ID_BYTES);
  bytes.set(header.link, 24 + KEY_ID_BYTES + SEED_BYTES);
  return bytes;
}

/** Returns `undefined` if `raw` does not start with a header of the specified kind. */
export function decodeFileHeader(kind: FileKind, raw: Uint8Array): FileHeader | undefined {
  const bytes = Buffer.from(raw.buffer, raw.byteOffset, raw.byteLength);
  if (bytes.length < FILE_HEADER_BYTES || bytes.toString('latin1', 0, 8) !== kind) return undefined;
  const seedOffset = 24 + KEY_ID_BYTES;
  return {
    version: bytes.readUInt16BE(8),
    sequence: Number(bytes.readBigUInt64BE(16)),
    keyId: bytes.subarray(24, seedOffset),
    seed: bytes.subarray(seedOffset, seedOffset + SEED_BYTES),
    link: bytes.subarray(seedOffset + SEED_BYTES, seedOffset + SEED_BYTES + TAG_BYTES),
  };
}

/** Returns the on-disk size in bytes of a frame with an encrypted payload of this length. */
export function frameBytes(encryptedLength: number): number {
  return Math.ceil((FRAME_HEADER_BYTES + encryptedLength) / FRAME_ALIGNMENT_BYTES) * FRAME_ALIGNMENT_BYTES;
}

/** Encodes a complete, padded frame. `encrypted` is the result of `FrameCipher.encrypt`. */
export function encodeFrame(seed: Uint8Array, number: number, encrypted: readonly Uint8Array[]): Uint8Array {
  const length = encrypted.reduce((sum, part) => sum + part.length, 0);
  assert(length <= MAX_FRAME_BYTES, 'a frame must not exceed the maximum size that the reader accepts', { length });
  const bytes = Buffer.allocUnsafe(frameBytes(length)).fill(0, FRAME_HEADER_BYTES + length);
  bytes.writeUInt32BE(FRAME_MAGIC, 0);
  bytes.writeUInt32BE(length, 4);
  writeUint64(bytes, number, 8);
  bytes.set(headerChecksum(seed, number, length), 16);
  let offset = FRAME_HEADER_BYTES;
  for (const part of encrypted) {
    bytes.set(part, offset);
    offset += part.length;
  }
  return bytes;
}

/** Returns the frame header at `offset`, or `undefined` if there is no intact header. */
export function frameHeaderAt(
  file: Uint8Array,
  offset: number,
  seed: Uint8Array,
): { readonly number: number; readonly length: number } | undefined {
  if (offset + FRAME_HEADER_BYTES > file.length) return undefined;
  const header = Buffer.from(file.buffer, file.byteOffset + offset, FRAME_HEADER_BYTES);
  if (header.readUInt32BE(0) !== FRAME_MAGIC) return undefined;
  const length = header.readUInt32BE(4);
  const number = Number(header.readBigUInt64BE(8));
  if (length > MAX_FRAME_BYTES || !Number.isSafeInteger(number)) return undefined;
  return header.subarray(16, 24).equals(headerChecksum(seed, number, length)) ? { number, length } : undefined;
}

/** Returns the offset of the first intact frame header after `offset`, if there is one. */
export function findLaterFrame(file: Uint8Array, offset: number, seed: Uint8Array): number | undefined {
  const start = Math.ceil((offset + 1) / FRAME_ALIGNMENT_BYTES) * FRAME_ALIGNMENT_BYTES;
  for (let at = start; at + FRAME_HEADER_BYTES <= file.length; at += FRAME_ALIGNMENT_BYTES) {
    if (frameHeaderAt(file, at, seed) !== undefined) return at;
  }
  return undefined;
}

const zeros = Buffer.alloc(64 * 1024);

/** Returns the offset just past the last nonzero byte. Files end in megabytes of zeros, so it compares whole blocks. */
export function endOfContent(file: Uint8Array): number {
  let end = file.length;
  while (end >= zeros.length && zeros.equals(file.subarray(end - zeros.length, end))) end -= zeros.length;
  while (end > 0 && file[end - 1] === 0) end--;
  return end;
}

/** Scratch buffer that every `headerChecksum` call reuses. */
const checksumInput = Buffer.alloc(SEED_BYTES + 12);

function headerChecksum(seed: Uint8Array, number: number, length: number): Uint8Array {
  checksumInput.set(seed.subarray(0, SEED_BYTES));
  writeUint64(checksumInput, number, SEED_BYTES);
  checksumInput.writeUInt32BE(length, SEED_BYTES + 8);
  return hash('sha256', checksumInput, 'buffer').subarray(0, 8);
}

/** Writes a safe integer as a big-endian u64. */
export function writeUint64(bytes: Buffer, number: number, offset: number): void {
  bytes.writeUInt32BE(Math.floor(number / 2 ** 32), offset);
  bytes.writeUInt32BE(number >>> 0, offset + 4);
}
