import { writeNumber } from './frame.ts';
import type { HardState, LogRecord } from './log.ts';

/** What one write and sync makes durable together. */
export interface Batch {
  readonly records: readonly LogRecord[];
  readonly hardState: HardState | undefined;
}

// batch: | u8 has hard state | [ u64 term | u64 commit | u16 length | vote ] | u32 records | { u64 index | u64 term | u8 kind | u24 length | bytes }* |
const RECORD_HEADER_BYTES = 20;

/** Bytes that a record takes in a batch. */
export function recordBytes(record: LogRecord): number {
  return RECORD_HEADER_BYTES + record.bytes.length;
}

/** The batch in one piece, as it is sealed: a copy costs less than a buffer and a call into the cipher for each of its parts. */
export function encodeBatch({ records, hardState }: Batch): Uint8Array {
  const vote = hardState === undefined ? undefined : Buffer.from(hardState.vote, 'utf8');
  let size = 1 + (vote === undefined ? 0 : 18 + vote.length) + 4;
  for (const record of records) size += recordBytes(record);
  const bytes = Buffer.allocUnsafe(size);
  let at = bytes.writeUInt8(hardState === undefined ? 0 : 1, 0);
  if (hardState !== undefined && vote !== undefined) {
    writeNumber(bytes, hardState.term, 1);
    writeNumber(bytes, hardState.commit, 9);
    bytes.writeUInt16BE(vote.length, 17);
    bytes.set(vote, 19);
    at = 19 + vote.length;
  }
  at = bytes.writeUInt32BE(records.length, at);
  for (const record of records) {
    writeNumber(bytes, record.index, at);
    writeNumber(bytes, record.term, at + 8);
    bytes.writeUInt8(record.kind ?? 0, at + 16);
    bytes.writeUIntBE(record.bytes.length, at + 17, 3);
    bytes.set(record.bytes, at + RECORD_HEADER_BYTES);
    at += recordBytes(record);
  }
  return bytes;
}

/** The inverse; the bytes were authenticated, so a wrong shape is a bug and throws. */
export function decodeBatch(plain: Uint8Array): Batch {
  const bytes = Buffer.from(plain.buffer, plain.byteOffset, plain.byteLength);
  let at = 1;
  let hardState: HardState | undefined;
  if (bytes.readUInt8(0) === 1) {
    const voteLength = bytes.readUInt16BE(17);
    hardState = {
      term: Number(bytes.readBigUInt64BE(1)),
      commit: Number(bytes.readBigUInt64BE(9)),
      vote: bytes.toString('utf8', 19, 19 + voteLength),
    };
    at = 19 + voteLength;
  }
  const count = bytes.readUInt32BE(at);
  at += 4;
  const records: LogRecord[] = [];
  for (let i = 0; i < count; i++) {
    const kind = bytes.readUInt8(at + 16);
    const length = bytes.readUIntBE(at + 17, 3);
    const body = at + RECORD_HEADER_BYTES;
    records.push({
      index: Number(bytes.readBigUInt64BE(at)),
      term: Number(bytes.readBigUInt64BE(at + 8)),
      ...(kind === 0 ? {} : { kind }),
      bytes: bytes.subarray(body, body + length),
    });
    at = body + length;
  }
  return { records, hardState };
}
