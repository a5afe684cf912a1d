import { assert } from '../../base/index.ts';
import { BARE_HEADER, BLOCK_BYTES, encodePax, type TarHeader, type TarKind, XATTR_PREFIX } from './header.ts';
import type { Region } from './sparse.ts';

const TYPE_FLAGS: Readonly<Record<TarKind, string>> = {
  file: '0',
  hardLink: '1',
  symlink: '2',
  characterDevice: '3',
  blockDevice: '4',
  directory: '5',
  fifo: '6',
};

const MAX_NAME_BYTES = 100;
const DIGIT_ZERO = 0x30;
/** The largest values that fit in 8-byte and 12-byte octal fields. */
const MAX_OCTAL_8 = 0o7777777;
const MAX_OCTAL_12 = 0o77777777777;
/** A tar archive ends with two blocks of zeros. */
export const END_OF_ARCHIVE: Buffer = Buffer.alloc(2 * BLOCK_BYTES);

/** Encodes the header blocks of an entry. Values that do not fit in a ustar header go in a preceding pax header. */
export function encodeHeader(header: TarHeader): Buffer {
  return encodeWithRecords(header, new Map());
}

/**
 * Encodes the headers and the list of regions of a sparse file, in GNU's format 1.0. The bytes of the regions and their padding must follow.
 *
 * @param regions In ascending order. None of them is empty.
 */
export function encodeSparseStart(header: TarHeader, regions: readonly Region[]): Buffer {
  // GNU tar needs an empty region at the end to create a final hole.
  const listed = [...regions, { offset: header.sizeBytes, sizeBytes: 0 }];
  const lines = listed.map(({ offset, sizeBytes }) => `${offset}\n${sizeBytes}\n`);
  const list = Buffer.from(`${listed.length}\n${lines.join('')}`);
  const map = Buffer.concat([list, padding(list.length)]);
  const records = new Map([
    ['GNU.sparse.major', '1'],
    ['GNU.sparse.minor', '0'],
    ['GNU.sparse.name', header.name],
    ['GNU.sparse.realsize', String(header.sizeBytes)],
  ]);
  const sizeBytes = regions.reduce((sum, region) => sum + region.sizeBytes, map.length);
  // A program that does not know the format must not unpack the stored bytes under the real name.
  const name = 'GNUSparseFile.0/data';
  return Buffer.concat([encodeWithRecords({ ...header, name, sizeBytes }, records), map]);
}

function encodeWithRecords(header: TarHeader, records: Map<string, string>): Buffer {
  if (header.name.length > MAX_NAME_BYTES) records.set('path', header.name);
  if (header.linkName.length > MAX_NAME_BYTES) records.set('linkpath', header.linkName);
  if (header.uid > MAX_OCTAL_8) records.set('uid', String(header.uid));
  if (header.gid > MAX_OCTAL_8) records.set('gid', String(header.gid));
  if (header.sizeBytes > MAX_OCTAL_12) records.set('size', String(header.sizeBytes));
  if (header.modifiedAt !== String(ustarTime(header))) records.set('mtime', header.modifiedAt);
  for (const [name, value] of header.xattrs) records.set(XATTR_PREFIX + name, value);
  const block = encodeUstar(header, TYPE_FLAGS[header.kind]);
  return records.size === 0 ? block : Buffer.concat([encodeExtended(records, 'x'), block]);
}

/** Encodes a global header with a comment, which programs skip when they unpack the archive. */
export function encodeComment(text: string): Buffer {
  return encodeExtended(new Map([['comment', text]]), 'g');
}

function encodeExtended(records: ReadonlyMap<string, string>, type: 'x' | 'g'): Buffer {
  const body = encodePax(records);
  const paxHeader: TarHeader = { ...BARE_HEADER, name: 'PaxHeader', sizeBytes: body.length };
  return Buffer.concat([encodeUstar(paxHeader, type), body, padding(body.length)]);
}

/** Returns the zeros that pad a body of this size to a block boundary. */
export function padding(sizeBytes: number): Buffer {
  return END_OF_ARCHIVE.subarray(0, (BLOCK_BYTES - (sizeBytes % BLOCK_BYTES)) % BLOCK_BYTES);
}

/** Returns the nearest time that the field of a ustar header can hold. */
function ustarTime({ modifiedAt }: TarHeader): number {
  return Math.min(Math.max(Math.floor(Number(modifiedAt)), 0), MAX_OCTAL_12);
}

function encodeUstar(header: TarHeader, type: string): Buffer {
  // A build encodes several headers for each file. A block from Node's pool costs far less to allocate and to collect.
  const block = Buffer.allocUnsafe(BLOCK_BYTES).fill(0);
  block.write(header.name.slice(0, MAX_NAME_BYTES), 0, 'latin1');
  writeOctal(block, 100, 8, header.mode);
  writeOctal(block, 108, 8, Math.min(header.uid, MAX_OCTAL_8));
  writeOctal(block, 116, 8, Math.min(header.gid, MAX_OCTAL_8));
  writeOctal(block, 124, 12, Math.min(header.sizeBytes, MAX_OCTAL_12));
  writeOctal(block, 136, 12, ustarTime(header));
  block.write(type, 156, 'latin1');
  block.write(header.linkName.slice(0, MAX_NAME_BYTES), 157, 'latin1');
  block.write('ustar\x0000', 257, 'latin1');
  writeOctal(block, 329, 8, header.deviceMajor);
  writeOctal(block, 337, 8, header.deviceMinor);
  block.fill(0x20, 148, 156);
  let checksum = 0;
  for (let at = 0; at < BLOCK_BYTES; at++) checksum += block[at] ?? 0;
  // The field has six digits, a null byte and a space.
  writeOctal(block, 148, 7, checksum);
  block[154] = 0;
  return block;
}

/** Fills all but the last byte of a field with octal digits. */
function writeOctal(block: Buffer, start: number, length: number, value: number): void {
  let rest = value;
  for (let at = start + length - 2; at >= start; at--) {
    block[at] = DIGIT_ZERO + (rest % 8);
    rest = Math.floor(rest / 8);
  }
  assert(Number.isInteger(value) && rest === 0, 'the number does not fit in its tar field', { value, length });
}
