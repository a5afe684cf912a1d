import { protocolError } from '../../errors.ts';

// frame: | u32 length | u8 kind | u8 flags | u32 stream | body |
// Integers are big-endian. The length excludes the length field itself.
//
// - hello: the first frame of each side, on stream 0. See hello.ts.
// - open: | u32 timeoutMs, 0 for none | u8 name length | name, ASCII | request |
// - data: a message or a chunk of one. Flags: END_MESSAGE, END_STREAM.
// - reset: an error. See error-codec.ts.
// - credit: | u32 bytes |. On stream 0, it acknowledges data for the whole connection.
// - ping: the response has its flags set to 1.
// - dial: requests a bulk connection from a peer that the sender cannot reach.
// - bye: an error, as the last frame. See error-codec.ts.

export const frameKinds = {
  hello: 0,
  open: 1,
  data: 2,
  reset: 3,
  credit: 4,
  ping: 5,
  dial: 6,
  bye: 7,
} as const;

/** Flag: this chunk completes the message. */
export const END_MESSAGE = 1;
/** Flag: the sender has nothing more to send on this stream. */
export const END_STREAM = 2;

const LENGTH_BYTES = 4;
/** The header bytes that the length field includes. */
const FIXED_BYTES = 6;
export const HEADER_BYTES = LENGTH_BYTES + FIXED_BYTES;

/** A call must fit in one frame. On a 100 Mbit/s link, a full frame delays the next one by 5 ms. */
export const MAX_BODY_BYTES = 64 * 1024;

/**
 * Frames are packed into slabs of this size, so that the frames of one event loop iteration need few writes. A slab has space
 * for the largest frame and the small ones around it.
 */
const SLAB_BYTES = MAX_BODY_BYTES + 1024;
/** The size with which a slab starts. It fits a heartbeat, an acknowledgment or a typical call. */
const MIN_SLAB_BYTES = 256;
const NO_SLAB: Buffer = Buffer.alloc(0);

/**
 * Encodes frames. This is a hot path, measured by the `rpc` benchmark.
 *
 * The writer keeps no slab between two flushes. On a connection with little traffic, a slab would live until only a full
 * garbage collection could free it, and thousands of such connections would cause one every few seconds.
 */
export class FrameWriter {
  readonly #write: (bytes: Uint8Array) => void;
  #slab = NO_SLAB;
  #end = 0;

  /** @param write Receives a batch of frames when a slab is full and on `flush`. It may retain the bytes. */
  constructor(write: (bytes: Uint8Array) => void) {
    this.#write = write;
  }

  /** Starts a frame. The caller must then add exactly `bodyBytes` with the methods below. */
  header(kind: number, flags: number, stream: number, bodyBytes: number): void {
    if (this.#end + HEADER_BYTES + bodyBytes > this.#slab.length) this.#growSlab(HEADER_BYTES + bodyBytes);
    const slab = this.#slab;
    const offset = this.#end;
    slab.writeUInt32BE(FIXED_BYTES + bodyBytes, offset);
    slab[offset + 4] = kind;
    slab[offset + 5] = flags;
    slab.writeUInt32BE(stream, offset + 6);
    this.#end = offset + HEADER_BYTES;
  }

  bytes(body: Uint8Array): void {
    this.#slab.set(body, this.#end);
    this.#end += body.length;
  }

  u32(value: number): void {
    this.#slab.writeUInt32BE(value, this.#end);
    this.#end += 4;
  }

  /** Writes a short ASCII string with a length prefix. */
  name(text: string): void {
    this.#slab[this.#end] = text.length;
    this.#slab.write(text, this.#end + 1, 'latin1');
    this.#end += 1 + text.length;
  }

  flush(): void {
    if (this.#end === 0) return;
    const bytes = this.#slab.subarray(0, this.#end);
    this.#slab = NO_SLAB;
    this.#end = 0;
    this.#write(bytes);
  }

  /** Enlarges the slab for another frame, or starts a new one if the slab would become too large. */
  #growSlab(frameBytes: number): void {
    const isFull = this.#end > 0 && this.#end + frameBytes > SLAB_BYTES;
    const preferredBytes = isFull ? SLAB_BYTES : Math.min(SLAB_BYTES, 4 * this.#slab.length);
    if (isFull) this.flush();
    const slab = Buffer.allocUnsafe(Math.max(MIN_SLAB_BYTES, preferredBytes, this.#end + frameBytes));
    this.#slab.copy(slab, 0, 0, this.#end);
    this.#slab = slab;
  }
}

/** Receives one frame and may retain the body. Separate arguments avoid allocating an object for each frame. */
export type FrameHandler = (kind: number, flags: number, stream: number, body: Buffer) => void;

/**
 * Splits a byte stream into frames and buffers at most one incomplete frame. The reader must not be used after it
 * throws, because it has lost the frame boundaries. This is a hot path, measured by the `rpc` benchmark.
 */
export class FrameReader {
  readonly #onFrame: FrameHandler;
  /** The maximum body size. The owner keeps it low until the peer has sent its hello. */
  limitBytes: number;
  #partial = Buffer.alloc(0);
  /** The number of bytes of `#partial` that have been received. */
  #filled = 0;

  constructor(onFrame: FrameHandler, limitBytes = MAX_BODY_BYTES) {
    this.#onFrame = onFrame;
    this.limitBytes = limitBytes;
  }

  /** Delivers the frames that this chunk completes. Throws `protocol-violation` if a frame length is invalid. */
  push(chunk: Buffer): void {
    let offset = 0;
    while (this.#filled > 0 && offset < chunk.length) offset = this.#complete(chunk, offset);
    while (offset + LENGTH_BYTES <= chunk.length) {
      const end = offset + this.#frameBytes(chunk.readUInt32BE(offset));
      if (end > chunk.length) break;
      this.#emitFrame(chunk, offset, end);
      offset = end;
    }
    if (offset < chunk.length) this.#bufferPartial(chunk, offset);
  }

  /** Appends to the incomplete frame and returns the offset of the first unconsumed byte. */
  #complete(chunk: Buffer, from: number): number {
    if (this.#filled < LENGTH_BYTES) return this.#completeLength(chunk, from);
    const copied = Math.min(this.#partial.length - this.#filled, chunk.length - from);
    chunk.copy(this.#partial, this.#filled, from, from + copied);
    this.#filled += copied;
    if (this.#filled === this.#partial.length) {
      const frame = this.#partial;
      this.#filled = 0;
      this.#partial = Buffer.alloc(0);
      this.#emitFrame(frame, 0, frame.length);
    }
    return from + copied;
  }

  #completeLength(chunk: Buffer, from: number): number {
    const copied = Math.min(LENGTH_BYTES - this.#filled, chunk.length - from);
    chunk.copy(this.#partial, this.#filled, from, from + copied);
    this.#filled += copied;
    if (this.#filled === LENGTH_BYTES) this.#allocateFrame(this.#partial);
    return from + copied;
  }

  #bufferPartial(chunk: Buffer, from: number): void {
    const start = chunk.subarray(from);
    if (start.length < LENGTH_BYTES) this.#partial = Buffer.alloc(LENGTH_BYTES);
    else this.#allocateFrame(start);
    start.copy(this.#partial);
    this.#filled = start.length;
  }

  /** Allocates a buffer for the whole frame, so that its bytes are copied only once. */
  #allocateFrame(start: Buffer): void {
    const buffer = Buffer.allocUnsafeSlow(this.#frameBytes(start.readUInt32BE(0)));
    start.copy(buffer, 0, 0, LENGTH_BYTES);
    this.#partial = buffer;
  }

  /** Validates a length field and returns the total size of the frame. */
  #frameBytes(length: number): number {
    if (length < FIXED_BYTES || length > FIXED_BYTES + this.limitBytes)
      throw protocolError(`invalid frame length ${length}`);
    return LENGTH_BYTES + length;
  }

  #emitFrame(bytes: Buffer, start: number, end: number): void {
    this.#onFrame(
      bytes[start + 4] ?? 0,
      bytes[start + 5] ?? 0,
      bytes.readUInt32BE(start + 6),
      bytes.subarray(start + HEADER_BYTES, end),
    );
  }
}
