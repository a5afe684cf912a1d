import { crc32 } from 'node:zlib';
import { Packr } from 'msgpackr';
import { messageOf, type RucheError } from '../../base/index.ts';
import { agentError } from '../errors.ts';
import { type AgentRecord, StateBuilder, type StateChange } from './state.ts';

// file:  | "RUAG" | u8 format version | 16 seed | frames
// frame: | u32 length of the body | u32 batch | u32 frames left in the batch | u32 CRC-32 of seed, these three and body | msgpack body |
//   all big endian. Batch 1 is the whole record, written with the file; each later one was synced before the next was begun.

const MAGIC = [0x52, 0x55, 0x41, 0x47];
const FORMAT_VERSION = 2;
export const SEED_BYTES = 16;
const FILE_HEADER_BYTES = MAGIC.length + 1 + SEED_BYTES;
const FRAME_HEADER_BYTES = 16;
/** Batches by which a frame may be ahead of the one that is looked for: more were never written between two whole records. */
const MAX_BATCHES_AHEAD = 10_000_000;

const packr = new Packr({ useRecords: false, copyBuffers: true });

/** What a file held. */
export interface DecodedState {
  readonly record: AgentRecord;
  /** Bytes of a last batch that a crash cut short; it was never acknowledged. */
  readonly cutBytes: number;
}

/** The beginning of a file. `seed` is random: what stands in a task's own text never looks like a frame of this file. */
export function encodeStateHeader(seed: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(FILE_HEADER_BYTES);
  bytes.set(MAGIC);
  bytes[MAGIC.length] = FORMAT_VERSION;
  bytes.set(seed, MAGIC.length + 1);
  return bytes;
}

/** The frames of one batch, made one by one as they are asked for. */
export function* encodeBatch(seed: Uint8Array, batch: number, changes: readonly StateChange[]): Generator<Uint8Array> {
  for (const [at, change] of changes.entries()) {
    const body = packr.pack(withoutCredentials(change));
    const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + body.length);
    bytes.writeUInt32BE(body.length, 0);
    bytes.writeUInt32BE(batch, 4);
    bytes.writeUInt32BE(changes.length - 1 - at, 8);
    bytes.set(body, FRAME_HEADER_BYTES);
    bytes.writeUInt32BE(checksum(seed, bytes), 12);
    yield bytes;
  }
}

/**
 * Reads a file. A last batch that is not whole is cut. `RucheError` with `agent-state-version` or `agent-state-damaged` when the file
 * can't be trusted: damage before the last batch is none of a crash.
 */
export function decodeState(file: Uint8Array): DecodedState {
  if (file.length < FILE_HEADER_BYTES || MAGIC.some((byte, at) => file[at] !== byte))
    throw agentError('agent-state-damaged', { problem: 'it does not begin as one' });
  const version = file[MAGIC.length];
  if (version !== FORMAT_VERSION) throw agentError('agent-state-version', { version: version ?? 0 });
  const builder = new StateBuilder();
  let wholeUntil = FILE_HEADER_BYTES;
  for (let batch = 1; wholeUntil < file.length; batch++) {
    const read = readBatch(file, wholeUntil, batch);
    if (read === undefined) break;
    for (const change of read.changes) builder.apply(change);
    wholeUntil = read.end;
  }
  const record = builder.record();
  if (record === undefined) throw damaged('the record that it begins with is not whole', FILE_HEADER_BYTES);
  return { record, cutBytes: file.length - wholeUntil };
}

/** `undefined` when the batch is not whole and nothing was written after it. */
function readBatch(file: Uint8Array, start: number, batch: number) {
  const changes: StateChange[] = [];
  for (let at = start, expected: number | undefined; ; ) {
    const frame = frameAt(file, at);
    const fits = frame?.batch === batch && (expected === undefined || frame.left === expected);
    if (frame === undefined || !fits) {
      if (frame !== undefined || batch === 1 || hasFrameAfter(file, at, batch))
        throw damaged('a checksum is wrong', at);
      return undefined;
    }
    changes.push(bodyOf(frame.body, at));
    at = frame.end;
    if (frame.left === 0) return { changes, end: at };
    expected = frame.left - 1;
  }
}

interface Frame {
  readonly batch: number;
  readonly left: number;
  readonly body: Uint8Array;
  readonly end: number;
}

function frameAt(file: Uint8Array, at: number): Frame | undefined {
  if (at + FRAME_HEADER_BYTES > file.length) return undefined;
  const view = new DataView(file.buffer, file.byteOffset + at);
  const end = at + FRAME_HEADER_BYTES + view.getUint32(0);
  if (end > file.length) return undefined;
  const seed = file.subarray(MAGIC.length + 1, FILE_HEADER_BYTES);
  if (checksum(seed, file.subarray(at, end)) !== view.getUint32(12)) return undefined;
  return {
    batch: view.getUint32(4),
    left: view.getUint32(8),
    body: file.subarray(at + FRAME_HEADER_BYTES, end),
    end,
  };
}

/** Whether a frame of a batch after this one stands behind `from`, wherever. Reads all that follows. */
function hasFrameAfter(file: Uint8Array, from: number, batch: number): boolean {
  const view = new DataView(file.buffer, file.byteOffset, file.length);
  for (let at = from + 1; at + FRAME_HEADER_BYTES <= file.length; at++) {
    const ahead = view.getUint32(at + 4) - batch;
    // Nearly every place is passed over by its number, without its checksum.
    if (ahead > 0 && ahead <= MAX_BATCHES_AHEAD && frameAt(file, at) !== undefined) return true;
  }
  return false;
}

function checksum(seed: Uint8Array, frame: Uint8Array): number {
  return crc32(frame.subarray(FRAME_HEADER_BYTES), crc32(frame.subarray(0, 12), crc32(seed)));
}

function bodyOf(body: Uint8Array, at: number): StateChange {
  try {
    // The checksum vouches that this agent wrote it, in this version's shape.
    return packr.unpack(body) as StateChange;
  } catch (cause) {
    throw damaged(messageOf(cause), at, cause);
  }
}

function withoutCredentials(change: StateChange): StateChange {
  if (change.templates === undefined) return change;
  return { ...change, templates: change.templates.map(({ Credentials: _secret, ...template }) => template) };
}

function damaged(problem: string, at: number, cause?: unknown): RucheError {
  return agentError('agent-state-damaged', { problem: `at byte ${at}: ${problem}`, cause });
}
