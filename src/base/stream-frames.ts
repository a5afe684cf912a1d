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
  /** The chunks that follow `#pending`. They are joined when their frame is complete, so that each is copied only once. */
  #laterChunks: Uint8Array[] = [];
  /** The bytes that the frame in `#pending` still lacks, or 0 if its header is incomplete. */
  #missingBytes = 0;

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
    if (chunk.length < this.#missingBytes) {
      this.#laterChunks.push(chunk);
      this.#missingBytes -= chunk.length;
      return;
    }
    this.#pending = this.isAtBoundary ? chunk : concat([this.#pending, ...this.#laterChunks, chunk]);
    this.#laterChunks = [];
    this.#missingBytes = 0;
    for (let header = readFrameHeader(this.#pending); header !== undefined; header = readFrameHeader(this.#pending)) {
      this.#checkHeader?.(header);
      const end = FRAME_HEADER_BYTES + header.length;
      if (end > this.#pending.length) {
        this.#missingBytes = end - this.#pending.length;
        return;
      }
      const payload = this.#pending.subarray(FRAME_HEADER_BYTES, end);
      this.#pending = this.#pending.subarray(end);
      yield { stream: header.stream, payload };
    }
  }
}

function concat(chunks: readonly Uint8Array[]): Uint8Array {
  const joined = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    joined.set(chunk, offset);
    offset += chunk.length;
  }
  return joined;
}
