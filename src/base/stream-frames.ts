/**
 * The parser for Docker's multiplexed stream, which carries logs and the output of processes without a terminal:
 *
 * `| u8 stream | 0 0 0 | u32 big-endian length | payload |`
 */

export const FRAME_HEADER_BYTES = 8;

/** The stream numbers. Clients report a `systemError` frame as an error from the daemon. */
export const frameStreams = { stdin: 0, stdout: 1, stderr: 2, systemError: 3 } as const;

export interface FrameHeader {
  /** One of `frameStreams`, unless the sender is broken. */
  readonly stream: number;
  /** The length of the payload in bytes. */
  readonly length: number;
}

export interface StreamFrame {
  readonly stream: number;
  /** A view of the received bytes, not a copy. */
  readonly payload: Uint8Array;
}

/** Returns the header that starts at `offset`, or `undefined` if it is incomplete. */
export function readFrameHeader(bytes: Uint8Array, offset = 0): FrameHeader | undefined {
  if (bytes.length - offset < FRAME_HEADER_BYTES) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset + offset, FRAME_HEADER_BYTES);
  return { stream: view.getUint8(0), length: view.getUint32(4) };
}

/** Splits a multiplexed stream into frames, wherever its chunks end. */
export class FrameParser {
  readonly #checkHeader: ((header: FrameHeader) => void) | undefined;
  #pending: Uint8Array = new Uint8Array();
  /** The unused bytes after `#pending` in its buffer. It is 0 unless the parser has allocated that buffer. */
  #spareBytes = 0;

  /** @param checkHeader Throws to reject a frame. It runs before the payload is buffered, so it can limit the length. */
  constructor(checkHeader?: (header: FrameHeader) => void) {
    this.#checkHeader = checkHeader;
  }

  /** False while a frame is incomplete. A stream that ends in this state has been cut off. */
  get isAtBoundary(): boolean {
    return this.#pending.length === 0;
  }

  /** Yields the frames that `chunk` completes. The caller must iterate the result, and must not modify `chunk` later. */
  *push(chunk: Uint8Array): Generator<StreamFrame> {
    this.#append(chunk);
    for (let header = readFrameHeader(this.#pending); header !== undefined; header = readFrameHeader(this.#pending)) {
      this.#checkHeader?.(header);
      const end = FRAME_HEADER_BYTES + header.length;
      if (end > this.#pending.length) return;
      const payload = this.#pending.subarray(FRAME_HEADER_BYTES, end);
      this.#pending = this.#pending.subarray(end);
      yield { stream: header.stream, payload };
    }
  }

  /** Copies the chunks of an incomplete frame, because each may be a tiny view that would keep a large buffer alive. */
  #append(chunk: Uint8Array): void {
    const earlier = this.#pending;
    if (earlier.length === 0) {
      this.#pending = chunk;
      this.#spareBytes = 0;
      return;
    }
    const length = earlier.length + chunk.length;
    if (chunk.length <= this.#spareBytes) {
      this.#spareBytes -= chunk.length;
      this.#pending = new Uint8Array(earlier.buffer, earlier.byteOffset, length);
    } else {
      // Doubling keeps the copying proportional to the size of the frame.
      this.#spareBytes = earlier.length;
      this.#pending = new Uint8Array(length + this.#spareBytes).subarray(0, length);
      this.#pending.set(earlier);
    }
    this.#pending.set(chunk, earlier.length);
  }
}
