/** Stream IDs in a multiplexed response. Clients report a `systemError` frame as an error from the daemon. */
const streamNumber = { stdin: 0, stdout: 1, stderr: 2, systemError: 3 } as const;

const HEADER_BYTES = 8;

/** A line of log output. `prefix` precedes `bytes` in the same frame, and contains only ASCII characters. */
export interface PrefixedLine {
  readonly stream: keyof typeof streamNumber;
  readonly prefix: string;
  readonly bytes: Uint8Array;
}

/** Encodes one frame of Docker's multiplexed stream: `| u8 stream | 0 0 0 | u32 big-endian length | bytes |`. */
export function frame(stream: keyof typeof streamNumber, bytes: Uint8Array): Buffer {
  return encodeLines([{ stream, prefix: '', bytes }], false);
}

/** Encodes lines into one buffer, as one frame each. With `isRaw`, it leaves out the frame headers. */
export function encodeLines(lines: readonly PrefixedLine[], isRaw: boolean): Buffer {
  const headerBytes = isRaw ? 0 : HEADER_BYTES;
  const size = lines.reduce((sum, { prefix, bytes }) => sum + headerBytes + prefix.length + bytes.length, 0);
  const encoded = Buffer.allocUnsafe(size);
  let offset = 0;
  for (const { stream, prefix, bytes } of lines) {
    if (!isRaw) {
      offset = encoded.writeUInt32BE(streamNumber[stream] << 24, offset);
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

/** Follows the frames of a multiplexed stream without buffering them, to find where another frame can be inserted. */
export class FrameCounter {
  readonly #header = Buffer.alloc(HEADER_BYTES);
  #headerBytes = 0;
  #remainingBytes = 0;

  get isAtBoundary(): boolean {
    return this.#headerBytes === 0 && this.#remainingBytes === 0;
  }

  add(chunk: Buffer): void {
    let offset = this.#remainingBytes;
    while (offset < chunk.length) {
      const copied = chunk.copy(this.#header, this.#headerBytes, offset);
      this.#headerBytes = (this.#headerBytes + copied) % HEADER_BYTES;
      offset += copied + (this.#headerBytes === 0 ? this.#header.readUInt32BE(4) : 0);
    }
    this.#remainingBytes = offset - chunk.length;
  }
}
