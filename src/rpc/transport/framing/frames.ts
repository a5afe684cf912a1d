import { rpcError } from '../../errors.ts';

// frame: | u32 length | u8 kind | u8 flags | u32 stream | body |   big-endian; length counts from kind on
//   hello   stream 0, the first frame of both sides: see hello.ts
//   open    | u32 timeoutMs, 0: none | u8 length of name | name, ASCII | request |
//   data    | a message, or a piece of one |                flags: whole, last
//   reset   | why, see refusal-codec.ts |
//   credit  | u32 bytes |                                   stream 0: bytes of data that the connection has carried
//   ping    flags: whole in the answer
//   dial    "open a bulk connection to me": for the side that can't reach the other
//   bye     | why, see refusal-codec.ts |                   the last frame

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

/** The message is complete with this piece. */
export const WHOLE = 1;
/** Nothing follows from this side. */
export const LAST = 2;

const LENGTH_BYTES = 4;
/** What length counts besides the body. */
const FIXED_BYTES = 6;
export const HEAD_BYTES = LENGTH_BYTES + FIXED_BYTES;

/** A call travels in one frame. What is behind it on a control connection waits 5 ms for it on a 100 Mbit link. */
export const MAX_BODY_BYTES = 64 * 1024;

/** Frames are written side by side into one of these, so that a turn's worth costs one write. */
const SLAB_BYTES = 64 * 1024;

/** Puts frames together. Hot: bench `rpc`. */
export class FrameWriter {
  readonly #write: (bytes: Uint8Array) => void;
  #slab = Buffer.alloc(0);
  #begin = 0;
  #end = 0;

  /** `write` gets many frames at once, when a slab is full and at `flush`; it may keep the bytes. */
  constructor(write: (bytes: Uint8Array) => void) {
    this.#write = write;
  }

  /** Begins a frame; the caller adds exactly `bodyBytes` by the methods below. */
  head(kind: number, flags: number, stream: number, bodyBytes: number): void {
    if (this.#end + HEAD_BYTES + bodyBytes > this.#slab.length) this.#renew(HEAD_BYTES + bodyBytes);
    const slab = this.#slab;
    const at = this.#end;
    slab.writeUInt32BE(FIXED_BYTES + bodyBytes, at);
    slab[at + 4] = kind;
    slab[at + 5] = flags;
    slab.writeUInt32BE(stream, at + 6);
    this.#end = at + HEAD_BYTES;
  }

  bytes(body: Uint8Array): void {
    this.#slab.set(body, this.#end);
    this.#end += body.length;
  }

  u32(value: number): void {
    this.#slab.writeUInt32BE(value, this.#end);
    this.#end += 4;
  }

  /** A short ASCII text behind its length. */
  name(text: string): void {
    this.#slab[this.#end] = text.length;
    this.#slab.write(text, this.#end + 1, 'latin1');
    this.#end += 1 + text.length;
  }

  flush(): void {
    if (this.#end === this.#begin) return;
    const bytes = this.#slab.subarray(this.#begin, this.#end);
    this.#begin = this.#end;
    this.#write(bytes);
  }

  #renew(neededBytes: number): void {
    this.flush();
    this.#slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, neededBytes));
    this.#begin = 0;
    this.#end = 0;
  }
}

/** Of numbers and a view, not of objects: one is called for each frame. The body may be kept. */
export type TakeFrame = (kind: number, flags: number, stream: number, body: Buffer) => void;

/**
 * Cuts what arrives into frames, however it was torn on the way. Holds one unfinished frame at most. Not usable after it threw: nothing
 * behind a wrong byte can be trusted to be in step. Hot: bench `rpc`.
 */
export class FrameReader {
  readonly #take: TakeFrame;
  /** Of a body; the owner keeps it low until it knows the other side. */
  limitBytes: number;
  #partial = Buffer.alloc(0);
  /** Bytes of `#partial` that have come. */
  #filled = 0;

  constructor(take: TakeFrame, limitBytes = MAX_BODY_BYTES) {
    this.#take = take;
    this.limitBytes = limitBytes;
  }

  /** Hands over the frames that are complete with this piece. Throws `frame-refused` for bytes that are none. */
  push(piece: Buffer): void {
    let at = 0;
    while (this.#filled > 0 && at < piece.length) at = this.#complete(piece, at);
    while (at + LENGTH_BYTES <= piece.length) {
      const end = at + this.#frameBytes(piece.readUInt32BE(at));
      if (end > piece.length) break;
      this.#frame(piece, at, end);
      at = end;
    }
    if (at < piece.length) this.#hold(piece, at);
  }

  /** Adds to the unfinished frame what belongs to it, and gives where the rest begins. */
  #complete(piece: Buffer, from: number): number {
    if (this.#filled < LENGTH_BYTES) return this.#completeLength(piece, from);
    const taken = Math.min(this.#partial.length - this.#filled, piece.length - from);
    piece.copy(this.#partial, this.#filled, from, from + taken);
    this.#filled += taken;
    if (this.#filled === this.#partial.length) {
      const frame = this.#partial;
      this.#filled = 0;
      this.#partial = Buffer.alloc(0);
      this.#frame(frame, 0, frame.length);
    }
    return from + taken;
  }

  #completeLength(piece: Buffer, from: number): number {
    const taken = Math.min(LENGTH_BYTES - this.#filled, piece.length - from);
    piece.copy(this.#partial, this.#filled, from, from + taken);
    this.#filled += taken;
    if (this.#filled === LENGTH_BYTES) this.#makeRoom(this.#partial);
    return from + taken;
  }

  #hold(piece: Buffer, from: number): void {
    const begin = piece.subarray(from);
    if (begin.length < LENGTH_BYTES) this.#partial = Buffer.alloc(LENGTH_BYTES);
    else this.#makeRoom(begin);
    begin.copy(this.#partial);
    this.#filled = begin.length;
  }

  /** For the frame that begins so; what came of it is copied once. */
  #makeRoom(begin: Buffer): void {
    const room = Buffer.allocUnsafeSlow(this.#frameBytes(begin.readUInt32BE(0)));
    begin.copy(room, 0, 0, LENGTH_BYTES);
    this.#partial = room;
  }

  /** Of a whole frame, from its length field. */
  #frameBytes(length: number): number {
    if (length < FIXED_BYTES || length > FIXED_BYTES + this.limitBytes)
      throw rpcError('frame-refused', { problem: `a frame of ${length} bytes` });
    return LENGTH_BYTES + length;
  }

  #frame(bytes: Buffer, begin: number, end: number): void {
    this.#take(
      bytes[begin + 4] ?? 0,
      bytes[begin + 5] ?? 0,
      bytes.readUInt32BE(begin + 6),
      bytes.subarray(begin + HEAD_BYTES, end),
    );
  }
}
