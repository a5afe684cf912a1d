import { crc32 } from 'node:zlib';
import { Packr } from 'msgpackr';
import { messageOf, type RucheError } from '../../base/index.ts';
import { agentError } from '../errors.ts';
import { type AgentRecord, StateBuilder, type StateChange } from './state.ts';

// File: | "RUAG" | u8 format version | 16-byte seed | frames |
// Frame: | u32 body length | u32 batch | u32 frames left in the batch | u32 CRC-32 | msgpack body |
//
// All integers are big-endian. The CRC covers the seed, the three preceding fields and the body. Batch 1 is a full
// snapshot, written when the file is created. Each later batch is synced before the next one starts.

const MAGIC = [0x52, 0x55, 0x41, 0x47];
const FORMAT_VERSION = 3;
export const SEED_BYTES = 16;
const FILE_HEADER_BYTES = MAGIC.length + 1 + SEED_BYTES;
const FRAME_HEADER_BYTES = 16;
/** How far ahead of the expected batch a valid frame can be. No file has more batches between two snapshots. */
const MAX_BATCHES_AHEAD = 10_000_000;

const packr = new Packr({ useRecords: false, copyBuffers: true });

export interface DecodedState {
  readonly record: AgentRecord;
  /** The size of a final batch that a crash left incomplete. That batch was never acknowledged. */
  readonly truncatedBytes: number;
}

/** Encodes the file header. `seed` must be random, so that user data in a task can never pass as a frame. */
export function encodeStateHeader(seed: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(FILE_HEADER_BYTES);
  bytes.set(MAGIC);
  bytes[MAGIC.length] = FORMAT_VERSION;
  bytes.set(seed, MAGIC.length + 1);
  return bytes;
}

/** Lazily encodes the frames of one batch. */
export function* encodeBatch(seed: Uint8Array, batch: number, changes: readonly StateChange[]): Generator<Uint8Array> {
  for (const [index, change] of changes.entries()) {
    const body = packr.pack(withoutCredentials(change));
    const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + body.length);
    bytes.writeUInt32BE(body.length, 0);
    bytes.writeUInt32BE(batch, 4);
    bytes.writeUInt32BE(changes.length - 1 - index, 8);
    bytes.set(body, FRAME_HEADER_BYTES);
    bytes.writeUInt32BE(checksum(seed, bytes), 12);
    yield bytes;
  }
}

/**
 * Decodes a state file and discards an incomplete final batch.
 *
 * @throws {RucheError} `agent-state-version` for an unsupported format, or `agent-state-corrupt` for corruption before
 *   the final batch, which a crash cannot cause.
 */
export function decodeState(file: Uint8Array): DecodedState {
  if (file.length < FILE_HEADER_BYTES || MAGIC.some((byte, offset) => file[offset] !== byte))
    throw agentError('agent-state-corrupt', { problem: 'invalid file header' });
  const version = file[MAGIC.length];
  if (version !== FORMAT_VERSION) throw agentError('agent-state-version', { version: version ?? 0 });
  const builder = new StateBuilder();
  let validEnd = FILE_HEADER_BYTES;
  for (let batch = 1; validEnd < file.length; batch++) {
    const read = readBatch(file, validEnd, batch);
    if (read === undefined) break;
    for (const change of read.changes) builder.apply(change);
    validEnd = read.end;
  }
  const record = builder.record();
  if (record === undefined) throw corruptionError('the initial snapshot is incomplete', FILE_HEADER_BYTES);
  return { record, truncatedBytes: file.length - validEnd };
}

/** Reads one batch. Returns `undefined` if the batch is incomplete and nothing was written after it. */
function readBatch(file: Uint8Array, start: number, batch: number) {
  const changes: StateChange[] = [];
  for (let offset = start, expected: number | undefined; ;) {
    const frame = frameAt(file, offset);
    const isExpected = frame?.batch === batch && (expected === undefined || frame.remaining === expected);
    if (frame === undefined || !isExpected) {
      if (frame !== undefined || batch === 1 || hasFrameAfter(file, offset, batch))
        throw corruptionError('checksum mismatch', offset);
      return undefined;
    }
    changes.push(decodeBody(frame.body, offset));
    offset = frame.end;
    if (frame.remaining === 0) return { changes, end: offset };
    expected = frame.remaining - 1;
  }
}

interface Frame {
  readonly batch: number;
  readonly remaining: number;
  readonly body: Uint8Array;
  readonly end: number;
}

function frameAt(file: Uint8Array, offset: number): Frame | undefined {
  if (offset + FRAME_HEADER_BYTES > file.length) return undefined;
  const view = new DataView(file.buffer, file.byteOffset + offset);
  const end = offset + FRAME_HEADER_BYTES + view.getUint32(0);
  if (end > file.length) return undefined;
  const seed = file.subarray(MAGIC.length + 1, FILE_HEADER_BYTES);
  if (checksum(seed, file.subarray(offset, end)) !== view.getUint32(12)) return undefined;
  return {
    batch: view.getUint32(4),
    remaining: view.getUint32(8),
    body: file.subarray(offset + FRAME_HEADER_BYTES, end),
    end,
  };
}

/** Returns whether a frame of a later batch starts anywhere after offset `from`. Scans the rest of the file. */
function hasFrameAfter(file: Uint8Array, from: number, batch: number): boolean {
  const view = new DataView(file.buffer, file.byteOffset, file.length);
  for (let offset = from + 1; offset + FRAME_HEADER_BYTES <= file.length; offset++) {
    const ahead = view.getUint32(offset + 4) - batch;
    // The batch number rules out almost every offset without computing a checksum.
    if (ahead > 0 && ahead <= MAX_BATCHES_AHEAD && frameAt(file, offset) !== undefined) return true;
  }
  return false;
}

function checksum(seed: Uint8Array, frame: Uint8Array): number {
  return crc32(frame.subarray(FRAME_HEADER_BYTES), crc32(frame.subarray(0, 12), crc32(seed)));
}

function decodeBody(body: Uint8Array, offset: number): StateChange {
  try {
    // The checksum proves that this agent wrote the body, in this version's format.
    return packr.unpack(body) as StateChange;
  } catch (cause) {
    throw corruptionError(messageOf(cause), offset, cause);
  }
}

function withoutCredentials(change: StateChange): StateChange {
  if (change.templates === undefined) return change;
  return { ...change, templates: change.templates.map(({ Credentials: _secret, ...template }) => template) };
}

function corruptionError(problem: string, offset: number, cause?: unknown): RucheError {
  return agentError('agent-state-corrupt', { problem: `at byte ${offset}: ${problem}`, cause });
}
