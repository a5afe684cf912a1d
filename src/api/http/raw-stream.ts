import { FRAME_HEADER_BYTES, frameStreams, readFrameHeader } from '../../base/index.ts';

/** A line of log output. `prefix` precedes `bytes` in the same frame, and contains only ASCII characters. */
export interface PrefixedLine {
  readonly stream: keyof typeof frameStreams;
  readonly prefix: string;
  readonly bytes: Uint8Array;
}

/** Encodes one frame of Docker's multiplexed stream: `| u8 stream | 0 0 0 | u32 big-endian length | bytes |`. */
export function frame(stream: keyof typeof frameStreams, bytes: Uint8Array): Buffer {
  return encodeLines([{ stream, prefix: '', bytes }], false);
}

/** Encodes lines into one buffer, as one frame each. With `isRaw`, it leaves out the frame headers. */
export function encodeLines(lines: readonly PrefixedLine[], isRaw: boolean): Buffer {
  const headerBytes = isRaw ? 0 : FRAME_HEADER_BYTES;
  const size = lines.reduce((sum, { prefix, bytes }) => sum + headerBytes + prefix.length + bytes.length, 0);
  const encoded = Buffer.allocUnsafe(size);
  let offset = 0;
  for (const { stream, prefix, bytes } of lines) {
    if (!isRaw) {
      offset = encoded.writeUInt32BE(frameStreams[stream] << 24, offset);
      offset = encoded.writeUInt32BE(prefix.length + bytes.length, offset);
    }
    if (prefix !== '') offset += encoded.write(prefix, offset, 'latin1');
    encoded.set(bytes, offset);
    offset += bytes.length;
  }
  return encoded;
}

/** Returns the content type of a logs or attach response. The raw type is used with a TTY and before API 1.42. */
export function streamContentType(hasTerminal: boolean, apiMinor: number): string {
  return hasTerminal || apiMinor < 42
    ? 'application/vnd.docker.raw-stream'
    : 'application/vnd.docker.multiplexed-stream';
}

/** Encodes a failure for the end of a stream. A terminal has no frames, so the user gets a line of text. */
export function failureFrame(message: string, isRaw: boolean): Buffer {
  return isRaw ? Buffer.from(`\r\n${message}\r\n`) : frame('systemError', Buffer.from(message));
}

/** Longer frames are split. This is more than the longest log record, which some clients expect in one frame. */
const MAX_FRAME_BYTES = 2 * 1024 * 1024;

/**
 * Withholds the incomplete frame at the end of a multiplexed stream, so that an error frame can follow at any time.
 * Docker's clients take the end of the connection within a frame for success.
 */
export class FrameAligner {
  #withheld: Buffer[] = [];
  #withheldBytes = 0;
  /** The length at which the withheld bytes have to be examined again. */
  #neededBytes = FRAME_HEADER_BYTES;

  get isAtBoundary(): boolean {
    return this.#withheldBytes === 0;
  }

  /** Returns the frames that `chunk` completes. The result can be empty. */
  push(chunk: Buffer): Buffer {
    this.#withheld.push(chunk);
    this.#withheldBytes += chunk.length;
    if (this.#withheldBytes < this.#neededBytes) return Buffer.alloc(0);
    const bytes = Buffer.concat(this.#withheld);
    let end = 0;
    let incompleteLength = 0;
    this.#neededBytes = FRAME_HEADER_BYTES;
    for (let next = readFrameHeader(bytes); next !== undefined; next = readFrameHeader(bytes, end)) {
      const frameBytes = FRAME_HEADER_BYTES + next.length;
      if (end + frameBytes > bytes.length) {
        incompleteLength = next.length;
        this.#neededBytes = Math.min(frameBytes, MAX_FRAME_BYTES);
        break;
      }
      end += frameBytes;
    }
    const rest = bytes.subarray(end);
    if (rest.length < MAX_FRAME_BYTES) {
      this.#withhold(rest);
      return bytes.subarray(0, end);
    }
    // The part that has arrived becomes a frame of its own, and the remainder gets a new header.
    const arrivedBytes = rest.length - FRAME_HEADER_BYTES;
    const header = Buffer.from(rest.subarray(0, FRAME_HEADER_BYTES));
    header.writeUInt32BE(incompleteLength - arrivedBytes, 4);
    rest.writeUInt32BE(arrivedBytes, 4);
    this.#withhold(header);
    this.#neededBytes = FRAME_HEADER_BYTES;
    return bytes;
  }

  #withhold(bytes: Buffer): void {
    this.#withheld = [bytes];
    this.#withheldBytes = bytes.length;
  }
}

/** Reports whether a response with this content type is known to consist of frames. */
export function isMultiplexed(contentType: string | string[] | undefined): boolean {
  return contentType === 'application/vnd.docker.multiplexed-stream';
}
