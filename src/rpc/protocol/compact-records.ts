// The compact encoding of endpoint records, which takes about a quarter of the bytes of `codec.ts`. Records with
// the same header, such as the tasks of one service, form a group that contains the header once. See `record-rows.ts`.
//
// records: any number of | u8 layout | u32 header length | header as a payload from codec.ts | u32 row count | rows |
//
// A record that does not fit in a row is a group without rows, whose header is the record.

import type { EndpointRecord } from '../../model/index.ts';
import { rpcError } from '../errors.ts';
import { encodePayload, unpack } from './codec.ts';
import { malformedRecords, type RecordDecoder, type RowHeader } from './record-codec.ts';
import { joinRecord, ROW_BYTES, type SplitRecord, splitRecord } from './record-rows.ts';

/** The position in this list is the layout's number on the wire. */
const LAYOUTS = ['whole', 'task', 'node'] as const;
const LENGTH_BYTES = 4;

/** Latin-1 strings, because a small buffer would retain a much larger block of Node's buffer pool. */
interface Encoding {
  /** The start of the record's group, up to the row count. */
  readonly header: string;
  readonly row: string | undefined;
}

const encodings = new WeakMap<EndpointRecord, Encoding>();

/**
 * Encodes a list of records with distinct keys. A record object is encoded only the first time that it is passed. The order
 * changes only in that a record moves up to the earlier records of its group.
 */
export function encodeCompactRecords(records: readonly EndpointRecord[]): Uint8Array {
  const groups = new Map<string, string[]>();
  for (const record of records) {
    const { header, row } = encodings.get(record) ?? encodeRecord(record);
    const rows = groups.get(header);
    if (rows === undefined) groups.set(header, row === undefined ? [] : [row]);
    else if (row !== undefined) rows.push(row);
  }
  let text = '';
  for (const [header, rows] of groups) text += header + lengthText(rows.length) + rows.join('');
  return Buffer.from(text, 'latin1');
}

function encodeRecord(record: EndpointRecord): Encoding {
  const split = splitRecord(record);
  const payload = encodePayload(split?.header ?? record);
  const header = Buffer.allocUnsafe(1 + LENGTH_BYTES + payload.length);
  header.writeUInt8(LAYOUTS.indexOf(split?.kind ?? 'whole'));
  header.set(payload, header.writeUInt32BE(payload.length, 1));
  const encoding = { header: header.toString('latin1'), row: split?.row.toString('latin1') };
  encodings.set(record, encoding);
  return encoding;
}

function lengthText(length: number): string {
  return String.fromCharCode(length >>> 24, (length >>> 16) & 0xff, (length >>> 8) & 0xff, length & 0xff);
}

/** Decodes the result of `encodeCompactRecords`. Throws `message-malformed` or `message-version`. */
export function decodeCompactRecords(encoded: unknown, decode: RecordDecoder): EndpointRecord[] {
  if (!(encoded instanceof Uint8Array)) throw malformedRecords('must be binary');
  const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.byteLength);
  const records: EndpointRecord[] = [];
  let offset = 0;
  /** Moves past a field, and returns where it starts. */
  const skip = (length: number): number => {
    if (offset + length > bytes.length) throw malformedRecords('is truncated');
    offset += length;
    return offset - length;
  };
  while (offset < bytes.length) {
    const layout = LAYOUTS[bytes.readUInt8(skip(1))];
    if (layout === undefined) throw malformedRecords('has an unknown layout');
    const headerStart = skip(bytes.readUInt32BE(skip(LENGTH_BYTES)));
    const headerEnd = offset;
    const rowCount = bytes.readUInt32BE(skip(LENGTH_BYTES));
    if (layout === 'whole') {
      records.push(decode(bytes, headerStart, headerEnd));
      continue;
    }
    const header = rowHeader(layout, bytes.subarray(headerStart, headerEnd));
    for (let row = 0; row < rowCount; row++) {
      const start = skip(ROW_BYTES[layout]);
      records.push(decode(bytes, start, offset, header));
    }
  }
  return records;
}

/** The header is parsed on first use, because a shared decoder usually knows all rows of a group. */
function rowHeader(kind: SplitRecord['kind'], payload: Buffer): RowHeader {
  let header: unknown;
  return {
    text: payload.toString('latin1'),
    join: (row) => {
      // The payload's first byte is the format version, which the message has too.
      header ??= unpack(payload.subarray(1));
      if (!Array.isArray(header)) throw malformedRecords('has an invalid header');
      return joinRecord({ kind, header, row });
    },
  };
}

/** Groups record keys by all but their last word. Each list has that prefix, and then the last words. */
export function encodeRemovals(keys: readonly string[]): readonly (readonly string[])[] {
  const groups = new Map<string, string[]>();
  for (const key of keys) {
    const split = key.lastIndexOf(' ') + 1;
    const prefix = key.slice(0, split);
    const group = groups.get(prefix);
    if (group === undefined) groups.set(prefix, [prefix, key.slice(split)]);
    else group.push(key.slice(split));
  }
  return [...groups.values()];
}

/** Decodes the result of `encodeRemovals`. Throws `message-malformed`. */
export function decodeRemovals(encoded: unknown): string[] {
  const isGroup = (group: unknown): group is string[] =>
    Array.isArray(group) && group.every((part) => typeof part === 'string');
  if (Array.isArray(encoded) && encoded.every(isGroup))
    return encoded.flatMap(([prefix, ...words]) => words.map((word) => prefix + word));
  throw rpcError('message-malformed', {
    at: 'assignments.assignments.removedRecords',
    problem: 'must be lists of strings',
  });
}
