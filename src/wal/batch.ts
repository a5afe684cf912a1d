import { writeUint64 } from './frame.ts';
import type { HardState, LogRecord } from './log.ts';

/** The data that a single write and sync make durable atomically. */
export interface Batch {
  readonly records: readonly LogRecord[];
  readonly hardState: HardState | undefined;
}

// Batch layout:
// | u8 has hard state | [ u64 term | u64 commit | u16 length | vote ] | u32 record count |
// { u64 index | u64 term | u8 kind | u24 length | bytes }*
const RECORD_HEADER_BYTES = 20;

/** Returns the encoded size of a record in bytes. */
export function recordBytes(record: LogRecord): number {
  return RECORD_HEADER_BYTES + record.bytes.length;
}

/** Encodes a batch into one buffer, because copying is cheaper than an allocation and a cipher call per record. */
export function encodeBatch({ records, hardState }: Batch): Uint8Array {
  const vote = hardState === undefined ? undefined : Buffer.from(hardState.vote, 'utf8');
  let size = 1 + (vote === undefined ? 0 : 18 + vote.length) + 4;
  for (const record of records) size += recordBytes(record);
  const bytes = Buffer.allocUnsafe(size);
  let offset = bytes.writeUInt8(hardState === undefined ? 0 : 1, 0);
  if (hardState !== undefined && vote !== undefined) {
    writeUint64(bytes, hardState.term, 1);
    writeUint64(bytes, hardState.commit, 9);
    bytes.writeUInt16BE(vote.length, 17);
    bytes.set(vote, 19);
    offset = 19 + vote.length;
  }
  offset = bytes.writeUInt32BE(records.length, offset);
  for (const record of records) {
    writeUint64(bytes, record.index, offset);
    writeUint64(bytes, record.term, offset + 8);
    bytes.writeUInt8(record.kind ?? 0, offset + 16);
    bytes.writeUIntBE(record.bytes.length, offset + 17, 3);
    bytes.set(record.bytes, offset + RECORD_HEADER_BYTES);
    offset += recordBytes(record);
  }
  return bytes;
}

/** Decodes the output of `encodeBatch`. The input is authenticated, so malformed data indicates a bug and throws. */
export function decodeBatch(plaintext: Uint8Array): Batch {
  const bytes = Buffer.from(plaintext.buffer, plaintext.byteOffset, plaintext.byteLength);
  let offset = 1;
  let hardState: HardState | undefined;
  if (bytes.readUInt8(0) === 1) {
    const voteLength = bytes.readUInt16BE(17);
    hardState = {
      term: Number(bytes.readBigUInt64BE(1)),
      commit: Number(bytes.readBigUInt64BE(9)),
      vote: bytes.toString('utf8', 19, 19 + voteLength),
    };
    offset = 19 + voteLength;
  }
  const count = bytes.readUInt32BE(offset);
  offset += 4;
  const records: LogRecord[] = [];
  for (let i = 0; i < count; i++) {
    const kind = bytes.readUInt8(offset + 16);
    const length = bytes.readUIntBE(offset + 17, 3);
    const body = offset + RECORD_HEADER_BYTES;
    records.push({
      index: Number(bytes.readBigUInt64BE(offset)),
      term: Number(bytes.readBigUInt64BE(offset + 8)),
      ...(kind === 0 ? {} : { kind }),
      bytes: bytes.subarray(body, body + length),
    });
    offset = body + length;
  }
  return { records, hardState };
}
