// Validates endpoint records, which `compact-records.ts` encodes separately from the message that carries them.

import type { EndpointRecord } from '../../model/index.ts';
import { rpcError } from '../errors.ts';
import { decodePayload, UNLIMITED_VALUES, validated } from './codec.ts';
import { endpointRecord } from './model-schemas.ts';

/** A shared decoder remembers between one and two times this many records, at about 700 bytes each. */
const SHARED_RECORDS = 100_000;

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
