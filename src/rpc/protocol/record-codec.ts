// Endpoint records are encoded separately from the message that carries them, because thousands of nodes may receive
// the same record.
// records: any number of | u32 length | payload from codec.ts |

import type { EndpointRecord } from '../../model/index.ts';
import { rpcError } from '../errors.ts';
import { decodePayload, encodePayload, validated } from './codec.ts';
import { endpointRecord } from './model-schemas.ts';

const LENGTH_BYTES = 4;

/** A shared decoder remembers between one and two times this many records, at about 700 bytes each. */
const SHARED_RECORDS = 100_000;

/**
 * The encoding of each record, including its length. It is a Latin-1 string, because a small buffer would retain a much
 * larger block of Node's buffer pool.
 */
const encodings = new WeakMap<EndpointRecord, string>();

/** Decodes and validates the record that occupies `bytes` from `start` to `end`. */
export type RecordDecoder = (bytes: Buffer, start: number, end: number) => EndpointRecord;

export const decodeRecord: RecordDecoder = (bytes, start, end) =>
  validated(endpointRecord, decodePayload(bytes.subarray(start, end)), 'assignments.assignments.records');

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
  if (!(encoded instanceof Uint8Array)) throw malformed('must be binary');
  const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.byteLength);
  const records: EndpointRecord[] = [];
  for (let offset = 0; offset < bytes.length; ) {
    const start = offset + LENGTH_BYTES;
    offset = start > bytes.length ? start : start + bytes.readUInt32BE(offset);
    if (offset > bytes.length) throw malformed('is truncated');
    records.push(decode(bytes, start, offset));
  }
  return records;
}

/** Returns a decoder for a process that runs many agents. It decodes a record once, even if all agents receive it. */
export function sharedRecordDecoder(): RecordDecoder {
  let recent = new Map<string, EndpointRecord>();
  let older = new Map<string, EndpointRecord>();
  return (bytes, start, end) => {
    const key = bytes.toString('latin1', start, end);
    const known = recent.get(key);
    if (known !== undefined) return known;
    const record = older.get(key) ?? decodeRecord(bytes, start, end);
    if (recent.size >= SHARED_RECORDS) [older, recent] = [recent, new Map()];
    recent.set(key, record);
    return record;
  };
}

function malformed(problem: string): Error {
  return rpcError('message-malformed', { at: 'assignments.assignments.records', problem });
}
