/**
 * Corrects the output of `btrfs send` where `btrfs receive` would make a poor copy of it, or none. The format is defined
 * in fs/btrfs/send.h of Linux: a header, and then commands, each with a list of attributes.
 */
import { failed, volumeDataError } from '../errors.ts';

const STREAM_HEADER_BYTES = 17;
/** A command starts with the length of its attributes (32 bits), its type (16 bits) and a checksum (32 bits). */
const COMMAND_HEADER_BYTES = 10;
/** An attribute starts with its type and the length of its value, 16 bits each. */
const ATTRIBUTE_HEADER_BYTES = 4;

/** A command of version 1 has at most 64 KiB. */
const MAX_COMMAND_BYTES = 2 ** 16;
const STREAM_HEADER = Buffer.from('btrfs-stream\0\x01\0\0\0', 'latin1');
export const UUID_BYTES = 16;

const COMMANDS = {
  subvolume: 1,
  snapshot: 2,
  setXattr: 13,
  removeXattr: 14,
  write: 15,
  clone: 16,
  end: 21,
  fallocate: 23,
} as const;
const ATTRIBUTES = {
  uuid: 1,
  size: 4,
  xattrName: 13,
  path: 15,
  pathTo: 16,
  offset: 18,
  data: 19,
  cloneUuid: 20,
  fallocateMode: 25,
} as const;

/** The modes of fallocate(2). The second is FALLOC_FL_PUNCH_HOLE with FALLOC_FL_KEEP_SIZE, which it requires. */
const ALLOCATE = 0;
const PUNCH_HOLE = 3;
/** A hole is sent in parts of this size, because a transfer without any output is aborted as stalled. */
const MAX_HOLE_BYTES = 256n * 1024n ** 2n;
/** As long as the largest value of an attribute. */
const ZEROS = Buffer.alloc(2 ** 16);
/** The longest path that a stream can have. Linux allows 4,095 bytes, and the receiver prepends its own directory. */
export const MAX_PATH_BYTES = 4_000;

interface Command {
  readonly type: number;
  readonly attributes: ReadonlyMap<number, Buffer>;
}

/** A range of a file that contains only zeros. `end` is exclusive. */
interface Hole {
  readonly path: Buffer;
  readonly start: bigint;
  readonly end: bigint;
}

/**
 * Rewrites one stream of version 1, chunk by chunk.
 *
 * - An incremental stream describes a new hole as writes of zeros, so a sparse file would take its full size on the
 *   network and on the standby. These writes become commands that punch a hole, which btrfs-progs 6.0 accepts in any
 *   stream. A full stream omits holes by itself. It gets no such commands, so it also works with an older receiver.
 * - `chattr +c` sets the extended attribute `btrfs.compression`. The receiver would fail to set it, because btrfs cannot
 *   compress the files that it creates in a pool with `nodatacow`. It is left out.
 */
export class SendStreamRewriter {
  /** Whether the stream has had a path of more than `MAX_PATH_BYTES`. The receiver may be unable to create that. */
  hasLongPath = false;
  /** The size of the writes of zeros that have been replaced. */
  holeBytes = 0;
  readonly #isIncremental: boolean;
  #hasHeader = false;
  /** The start of a command whose rest has not arrived yet. */
  #rest: Buffer = Buffer.alloc(0);
  /** The hole that the next command may continue. Every stream ends with a command that does not. */
  #hole: Hole | undefined;

  constructor({ isIncremental }: { readonly isIncremental: boolean }) {
    this.#isIncremental = isIncremental;
  }

  /** Takes the next chunk of the stream, and returns the bytes to send, which may be none. */
  push(chunk: Uint8Array): Buffer {
    const input = Buffer.concat([this.#rest, chunk]);
    const output: Buffer[] = [];
    // Each file has several commands. Nearly all pass unchanged, and decoding them would cost more than sending them.
    let unchangedStart = 0;
    let start = 0;
    for (let end = this.#endOfFrame(input, start); end <= input.length; end = this.#endOfFrame(input, start)) {
      if (this.#hasHeader) this.hasLongPath ||= containsLongPath(input, start, end);
      if (this.#hasHeader && this.#mayChange(input.readUInt16LE(start + 4))) {
        output.push(input.subarray(unchangedStart, start), ...this.#rewrite(input.subarray(start, end)));
        unchangedStart = end;
      }
      this.#hasHeader = true;
      start = end;
    }
    this.#rest = input.subarray(start);
    const unchanged = input.subarray(unchangedStart, start);
    return output.length === 0 ? unchanged : Buffer.concat([...output, unchanged]);
  }

  /** Returns where the header or the command at `start` ends, or infinity if its length has not arrived yet. */
  #endOfFrame(input: Buffer, start: number): number {
    if (!this.#hasHeader) return STREAM_HEADER_BYTES;
    if (input.length < start + COMMAND_HEADER_BYTES) return Number.POSITIVE_INFINITY;
    return start + COMMAND_HEADER_BYTES + input.readUInt32LE(start);
  }

  #mayChange(type: number): boolean {
    if (this.#hole !== undefined || type === COMMANDS.setXattr || type === COMMANDS.removeXattr) return true;
    return this.#isIncremental && type === COMMANDS.write;
  }

  #rewrite(frame: Buffer): Buffer[] {
    const command = decodeCommand(frame);
    if (isBtrfsProperty(command)) return [];

    const previous = this.#hole;
    const hole = this.#isIncremental ? holeWrittenBy(command) : undefined;
    if (hole !== undefined) this.holeBytes += Number(hole.end - hole.start);
    if (previous !== undefined && hole !== undefined && canJoin(previous, hole)) {
      this.#hole = { ...previous, end: hole.end };
      return [];
    }
    this.#hole = hole;
    const punch = previous === undefined ? [] : encodeHole(previous);
    return hole === undefined ? [...punch, frame] : punch;
  }
}

/**
 * Yields one of several streams that follow each other, and reads no further.
 *
 * `btrfs receive` looks up the parent of a stream by its UUID, in the whole pool. A standby or another restore may have
 * received the same snapshot there, and the jail lacks that one. Each UUID is therefore combined with `salt`.
 *
 * @param salt `UUID_BYTES` random bytes. All streams of one restore must get the same ones.
 * @throws {RucheError} `stream-invalid`. `btrfs receive` would accept a stream that is cut off between two commands.
 */
export async function* extractStream(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  index: number,
  salt: Uint8Array,
): AsyncGenerator<Uint8Array> {
  let current = 0;
  let hasHeader = false;
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const input = Buffer.concat([rest, chunk]);
    let start = 0;
    let wantedStart = 0;
    for (let frame = frameAt(input, start, hasHeader); frame !== undefined; frame = frameAt(input, start, hasHeader)) {
      const type: number | undefined = hasHeader ? frame.readUInt16LE(4) : undefined;
      start += frame.length;
      hasHeader = type !== COMMANDS.end;
      if (current !== index) wantedStart = start;
      else if (type === COMMANDS.subvolume || type === COMMANDS.snapshot || type === COMMANDS.clone)
        saltUuids(frame, salt);
      if (type === COMMANDS.end && current++ === index) return yield input.subarray(wantedStart, start);
    }
    if (start > wantedStart) yield input.subarray(wantedStart, start);
    rest = input.subarray(start);
  }
  throw invalidStream('it is incomplete');
}

const invalidStream = (reason: string) =>
  volumeDataError('stream-invalid', { reason: `a stream is invalid: ${reason}` });

/** Returns the header or the command at an offset, or `undefined` if its end has not arrived yet. */
function frameAt(input: Buffer, start: number, isCommand: boolean): Buffer | undefined {
  if (isCommand && input.length < start + COMMAND_HEADER_BYTES) return undefined;
  const length = isCommand ? COMMAND_HEADER_BYTES + input.readUInt32LE(start) : STREAM_HEADER_BYTES;
  if (length > MAX_COMMAND_BYTES) throw invalidStream('a command is too long');
  if (input.length < start + length) return undefined;
  const frame = input.subarray(start, start + length);
  if (!isCommand && !frame.equals(STREAM_HEADER)) throw invalidStream('it does not have the format of btrfs');
  return frame;
}

/** Changes the UUIDs of a command in place. It checks the old checksum first, so that the new one hides no damage. */
function saltUuids(frame: Buffer, salt: Uint8Array): void {
  const expected = frame.readUInt32LE(6);
  frame.writeUInt32LE(0, 6);
  if (checksum(frame) !== expected) throw invalidStream('a checksum is wrong');
  for (let at = COMMAND_HEADER_BYTES; at + ATTRIBUTE_HEADER_BYTES <= frame.length;) {
    const type = frame.readUInt16LE(at);
    const value = frame.subarray(at + ATTRIBUTE_HEADER_BYTES).subarray(0, frame.readUInt16LE(at + 2));
    if (type === ATTRIBUTES.uuid || type === ATTRIBUTES.cloneUuid)
      value.set(value.map((byte, i) => byte ^ (salt[i] ?? 0)));
    at += ATTRIBUTE_HEADER_BYTES + value.length;
  }
  frame.writeUInt32LE(checksum(frame), 6);
}

/** Reports whether the command between two offsets has a path of more than `MAX_PATH_BYTES`. */
function containsLongPath(input: Buffer, start: number, end: number): boolean {
  for (let at = start + COMMAND_HEADER_BYTES; at < end;) {
    const type = input.readUInt16LE(at);
    const length = input.readUInt16LE(at + 2);
    if (length > MAX_PATH_BYTES && (type === ATTRIBUTES.path || type === ATTRIBUTES.pathTo)) return true;
    at += ATTRIBUTE_HEADER_BYTES + length;
  }
  return false;
}

function isBtrfsProperty({ type, attributes }: Command): boolean {
  if (type !== COMMANDS.setXattr && type !== COMMANDS.removeXattr) return false;
  return attributes.get(ATTRIBUTES.xattrName)?.toString('latin1').startsWith('btrfs.') === true;
}

/** Returns the range of a command that writes only zeros. */
function holeWrittenBy({ type, attributes }: Command): Hole | undefined {
  if (type !== COMMANDS.write) return undefined;
  const [path, offset, data] = [ATTRIBUTES.path, ATTRIBUTES.offset, ATTRIBUTES.data].map((key) => attributes.get(key));
  if (path === undefined || offset === undefined || data === undefined) throw failed('the stream has an invalid write');
  if (data.length === 0 || !data.equals(ZEROS.subarray(0, data.length))) return undefined;
  const start = offset.readBigUInt64LE();
  return { path, start, end: start + BigInt(data.length) };
}

function canJoin(first: Hole, second: Hole): boolean {
  return first.path.equals(second.path) && first.end === second.start && second.end - first.start <= MAX_HOLE_BYTES;
}

function encodeHole({ path, start, end }: Hole): Buffer[] {
  const fallocate = (mode: number, offset: bigint) =>
    encodeCommand(COMMANDS.fallocate, [
      [ATTRIBUTES.path, path],
      [ATTRIBUTES.fallocateMode, Buffer.from(Uint32Array.of(mode).buffer)],
      [ATTRIBUTES.offset, Buffer.from(BigUint64Array.of(offset).buffer)],
      [ATTRIBUTES.size, Buffer.from(BigUint64Array.of(end - offset).buffer)],
    ]);
  // Allocate the last byte first. The sender relies on its writes to extend the file, and punching a hole never does.
  return [fallocate(ALLOCATE, end - 1n), fallocate(PUNCH_HOLE, start)];
}

function decodeCommand(frame: Buffer): Command {
  const attributes = new Map<number, Buffer>();
  for (let at = COMMAND_HEADER_BYTES; at < frame.length;) {
    const start = at + ATTRIBUTE_HEADER_BYTES;
    const end = start + frame.readUInt16LE(at + 2);
    attributes.set(frame.readUInt16LE(at), frame.subarray(start, end));
    at = end;
  }
  return { type: frame.readUInt16LE(4), attributes };
}

/** Encodes a command of a stream, with its checksum. */
export function encodeCommand(type: number, attributes: ReadonlyArray<readonly [type: number, value: Buffer]>): Buffer {
  const fields = attributes.flatMap(([key, value]) => [Buffer.from(Uint16Array.of(key, value.length).buffer), value]);
  const frame = Buffer.concat([Buffer.alloc(COMMAND_HEADER_BYTES), ...fields]);
  frame.writeUInt32LE(frame.length - COMMAND_HEADER_BYTES, 0);
  frame.writeUInt16LE(type, 4);
  frame.writeUInt32LE(checksum(frame), 6);
  return frame;
}

/** Computes CRC-32C without the usual inversions. It is slow, so the commands that carry data keep their checksums. */
function checksum(bytes: Buffer): number {
  let crc = 0;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return crc >>> 0;
}
