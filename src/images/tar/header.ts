import { invalidArchive } from '../errors.ts';

export const BLOCK_BYTES = 512;

export type TarKind = 'file' | 'hardLink' | 'symlink' | 'characterDevice' | 'blockDevice' | 'directory' | 'fifo';

/** The header of an archive entry. Strings are latin1 (one character per byte), so that names are preserved exactly. */
export interface TarHeader {
  readonly name: string;
  readonly kind: TarKind;
  /** Permission bits including setuid, setgid and sticky, from 0 to 0o7777. */
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  /** Size of the body. It is 0 for everything except regular files. */
  readonly sizeBytes: number;
  /** Unix time in seconds as a decimal string, with a fraction if the archive has one. */
  readonly modifiedAt: string;
  readonly linkName: string;
  readonly deviceMajor: number;
  readonly deviceMinor: number;
  /** Extended attributes by name. */
  readonly xattrs: ReadonlyMap<string, string>;
}

/** Default header values: an empty file owned by root. */
export const BARE_HEADER: TarHeader = {
  name: '',
  kind: 'file',
  mode: 0o644,
  uid: 0,
  gid: 0,
  sizeBytes: 0,
  modifiedAt: '0',
  linkName: '',
  deviceMajor: 0,
  deviceMinor: 0,
  xattrs: new Map(),
};

/** A decoded header block, before any preceding extended headers are applied. */
export interface RawHeader {
  readonly name: string;
  readonly type: string;
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly sizeBytes: number;
  readonly modifiedAt: number;
  readonly linkName: string;
  readonly deviceMajor: number;
  readonly deviceMinor: number;
}

// POSIX.1-1988 ustar header layout, with sizes in bytes. The GNU and v7 formats differ after linkname.
// | name 100 | mode 8 | uid 8 | gid 8 | size 12 | mtime 12 | checksum 8 | type 1 | linkname 100 | magic 8 |
// | uname 32 | gname 32 | devmajor 8 | devminor 8 | prefix 155 |
const CHECKSUM_OFFSET = 148;
const CHECKSUM_BYTES = 8;

/** Decodes one header block. Returns `undefined` for a block of zeros, which marks the end of the archive. */
export function decodeHeader(block: Buffer): RawHeader | undefined {
  if (isZero(block)) return undefined;
  if (!hasValidChecksum(block))
    throw invalidArchive('it is not a tar archive or is corrupt: a header has the wrong checksum');
  const magic = block.toString('latin1', 257, 263);
  const isUstar = magic === 'ustar\0';
  const hasDevices = isUstar || magic === 'ustar ';
  const isStar = isUstar && block.toString('latin1', 508, 512) === 'tar\0';
  const prefix = isUstar ? readString(block, 345, isStar ? 131 : 155) : '';
  const name = readString(block, 0, 100);
  return {
    name: prefix === '' ? name : `${prefix}/${name}`,
    type: block.toString('latin1', 156, 157),
    mode: readNumber(block, 100, 8) & 0o7777,
    uid: readUnsigned(block, 108, 8),
    gid: readUnsigned(block, 116, 8),
    sizeBytes: readUnsigned(block, 124, 12),
    modifiedAt: readNumber(block, 136, 12),
    linkName: readString(block, 157, 100),
    deviceMajor: hasDevices ? readUnsigned(block, 329, 8) : 0,
    deviceMinor: hasDevices ? readUnsigned(block, 337, 8) : 0,
  };
}

function isZero(block: Buffer): boolean {
  return block.every((byte) => byte === 0);
}

/** The checksum sums all bytes, counting its own field as spaces. Some old implementations summed signed bytes. */
export function hasValidChecksum(block: Buffer): boolean {
  // In data that is not a tar archive, this field is usually not a number.
  if (!/^[0-7]+$/.test(readDigits(block, CHECKSUM_OFFSET, CHECKSUM_BYTES))) return false;
  const expected = readNumber(block, CHECKSUM_OFFSET, CHECKSUM_BYTES);
  let unsigned = 0;
  let signed = 0;
  for (let at = 0; at < BLOCK_BYTES; at++) {
    const isField = at >= CHECKSUM_OFFSET && at < CHECKSUM_OFFSET + CHECKSUM_BYTES;
    const byte = isField ? 0x20 : (block[at] ?? 0);
    unsigned += byte;
    signed += byte > 127 ? byte - 256 : byte;
  }
  return expected === unsigned || expected === signed;
}

function readString(block: Buffer, start: number, length: number): string {
  const end = block.indexOf(0, start);
  return block.toString('latin1', start, end === -1 || end > start + length ? start + length : end);
}

function readUnsigned(block: Buffer, start: number, length: number): number {
  const value = readNumber(block, start, length);
  if (value < 0) throw invalidArchive('a tar header has a negative number');
  return value;
}

/** Returns a field's content without its space and NUL padding. */
function readDigits(block: Buffer, start: number, length: number): string {
  return block.toString('latin1', start, start + length).replace(/^[ \0]+|[ \0].*$/gs, '');
}

/** Parses a numeric field: octal digits, or GNU base-256 if the high bit is set. */
function readNumber(block: Buffer, start: number, length: number): number {
  const first = block[start] ?? 0;
  if ((first & 0x80) !== 0) return base256(block, start, length);
  const digits = readDigits(block, start, length);
  if (digits === '') return 0;
  if (!/^[0-7]+$/.test(digits)) throw invalidArchive('a tar header has an invalid number');
  return Number.parseInt(digits, 8);
}

function base256(block: Buffer, start: number, length: number): number {
  const isNegative = ((block[start] ?? 0) & 0x40) !== 0;
  let value = BigInt(isNegative ? -1 : 0);
  for (let at = start; at < start + length; at++) {
    const byte = BigInt(block[at] ?? 0);
    value = at === start ? (isNegative ? (value << 7n) | (byte & 0x7fn) : byte & 0x3fn) : (value << 8n) | byte;
  }
  const result = Number(value);
  if (!Number.isSafeInteger(result)) throw invalidArchive('a tar header has a number that is too large');
  return result;
}

/** Prefix of pax records that hold extended attributes. It comes from star, and other implementations use it too. */
export const XATTR_PREFIX = 'SCHILY.xattr.';

/**
 * Decodes the records of a pax extended header. Each record is `length key=value` followed by a newline, and `length`
 * includes the entire record. Strings are latin1. See "pax Extended Header" in POSIX.1-2017.
 */
export function decodePax(bytes: Buffer): Map<string, string> {
  const records = new Map<string, string>();
  let at = 0;
  while (at < bytes.length) {
    const space = bytes.indexOf(0x20, at);
    const digits = space === -1 ? '' : bytes.toString('latin1', at, space);
    const length = /^[1-9][0-9]{0,9}$/.test(digits) ? Number(digits) : 0;
    const end = at + length;
    const equals = bytes.indexOf(0x3d, space);
    if (length === 0 || end > bytes.length || bytes[end - 1] !== 0x0a || equals === -1 || equals >= end) {
      throw invalidArchive('a pax header has an invalid record');
    }
    records.set(bytes.toString('latin1', space + 1, equals), bytes.toString('latin1', equals + 1, end - 1));
    at = end;
  }
  return records;
}

/** Encodes records in the format that `decodePax` reads. */
export function encodePax(records: ReadonlyMap<string, string>): Buffer {
  return Buffer.from([...records].map(([key, value]) => encodeRecord(key, value)).join(''), 'latin1');
}

function encodeRecord(key: string, value: string): string {
  const rest = ` ${key}=${value}\n`;
  let length = rest.length + String(rest.length).length;
  if (String(length).length > String(rest.length).length) length = rest.length + String(length).length;
  return length + rest;
}

/** The size limit of a global header. A comment can list the files of a project. */
export const MAX_COMMENT_BYTES = 8 * 1024 * 1024;

/** Returns the comment with which an archive starts, if there is one. See `encodeComment`. */
export function decodeComment(start: Buffer): string | undefined {
  const raw = start.length < BLOCK_BYTES ? undefined : decodeHeader(start.subarray(0, BLOCK_BYTES));
  if (raw?.type !== 'g') return undefined;
  return decodePax(start.subarray(BLOCK_BYTES, BLOCK_BYTES + raw.sizeBytes)).get('comment');
}
