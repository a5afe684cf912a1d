// Endpoint records are encoded separately from the message that carries them, because thousands of nodes may receive
// the same record. Agents of version 0.5 need this encoding, and later ones get that of `compact-records.ts`.
// records: any number of | u32 length | payload from codec.ts |

import type { EndpointRecord } from '../../model/index.ts';
import { rpcError } from '../errors.ts';
import { decodePayload, encodePayload, UNLIMITED_VALUES, validated } from './codec.ts';
import { endpointRecord } from './model-schemas.ts';

const LENGTH_BYTES = 4;

/** A shared decoder remembers between one and two times this many records, at about 700 bytes each. */
const SHARED_RECORDS = 100_000;

/**
 * The encoding of each record, including its length. It is a Latin-1 string, because a small buffer would retain a much
 * larger block of Node's buffer pool.
 */
const encodings = new WeakMap<EndpointRecord, string>();

/** The fields that the rows of a group share in the compact encoding. */
export interface RowHeader {
  /** Identifies the header's content. */
  readonly text: string;
  /** Returns a row's record, which has not been validated. */
  join(row: Buffer): unknown;
}

/** Decodes and validates the record that occupies `bytes` from `start` to `end`. With a header, those bytes are a row. */
export type RecordDecoder = (bytes: Buffer, start: number, end: number, header?: RowHeader) => EndpointRecord;

export const decodeRecord: RecordDecoder = (bytes, start, end, header) => {
  const encoded = bytes.subarray(start, end);
  const record = header === undefined ? decodePayload(encoded, UNLIMITED_VALUES) : header.join(encoded);
  return validated(endpointRecord, record, 'assignments.assignments.records');
};

/** Encodes a list of records. A record object is encoded only the first time that it is passed. */
export function encodeRecords(records: readonly EndpointRecord[]): Uint8Array {
  return Buffer.from(records.map((record) => encodings.get(record) ?? encodeRecord(record)).join(''), 'latin1');
}

function encodeRecord(record: EndpointRecord): string {
  const payload = encodePayload(record);
  const bytes = Buffer.allocUnsafe(LENGTH_BYTES + payload.length);
  bytes.set(payload, bytes.writeUInt32BE(payload.length));
  const encoding = bytes.toString('latin1');
  encodings.set(record, encoding);
  return encoding;
}

/** Decodes the result of `encodeRecords`. Throws `message-malformed` or `message-version`. */
export function decodeRecords(encoded: unknown, decode: RecordDecoder): EndpointRecord[] {
  if (!(encoded instanceof Uint8Array)) throw malformedRecords('must be binary');
  const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.byteLength);
  const records: EndpointRecord[] = [];
  for (let offset = 0; offset < bytes.length; ) {
    const start = offset + LENGTH_BYTES;
    offset = start > bytes.length ? start : start + bytes.readUInt32BE(offset);
    if (offset > bytes.length) throw malformedRecords('is truncated');
    records.push(decode(bytes, start, offset));
  }
  return records;
}

/** Returns a decoder for a process that runs many agents. It decodes a record once, even if all agents receive it. */
export function sharedRecordDecoder(): RecordDecoder {
  type Decoded = { readonly headerText: string | undefined; readonly record: EndpointRecord };
  let recent = new Map<string, Decoded>();
  let older = new Map<string, Decoded>();
  return (bytes, start, end, header) => {
    const key = bytes.toString('latin1', start, end);
    const headerText = header?.text;
    // A row stays the same when only a field of its header changes.
    const known = recent.get(key);
    if (known !== undefined && known.headerText === headerText) return known.record;
    const old = older.get(key);
    const isCurrent = old !== undefined && old.headerText === headerText;
    const decoded = isCurrent ? old : { headerText, record: decodeRecord(bytes, start, end, header) };
    if (recent.size >= SHARED_RECORDS) [older, recent] = [recent, new Map()];
    recent.set(key, decoded);
    return decoded.record;
  };
}

export function malformedRecords(problem: string): Error {
  return rpcError('message-malformed', { at: 'assignments.assignments.records', problem });
}
