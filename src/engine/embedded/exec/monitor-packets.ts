import { LineBuffer } from '../../../base/index.ts';
import type { OutputFrame } from '../../interface/exec.ts';

/** The first byte of a packet identifies its stream. */
const STDOUT = 2;
const TRANSFERRED = / I transferred (\d+) bytes from /;
const CONNECTED = ' N starting data transfer loop';
const ERROR = / [EF] (.*)/;

/**
 * Restores the packets of a monitor's socket from the two outputs of `socat -d -d -d`.
 *
 * socat joins the packets on its standard output, and logs the length of each one on its standard error:
 *
 * `2026/11/21 14:04:28 socat[2] I transferred 8193 bytes from 5 to 1`
 *
 * The two outputs can arrive in any order and in chunks of any size.
 */
export class PacketDecoder {
  /** True once socat has connected to the monitor. */
  isConnected = false;
  /** The first error that socat has logged. */
  error: string | undefined;
  readonly #log = new LineBuffer();
  #lengths: number[] = [];
  #chunks: Buffer[] = [];
  /** The stream and the missing length of a packet whose first bytes have been decoded. */
  #stream: OutputFrame['stream'] = 'stdout';
  #remainingBytes = 0;

  /** False if data is waiting for its length, or a length for its data. At the end, that means that output was lost. */
  get isAtBoundary(): boolean {
    return this.#remainingBytes === 0 && this.#lengths.length === 0 && this.#chunks.length === 0;
  }

  pushData(chunk: Buffer): void {
    this.#chunks.push(chunk);
  }

  pushLog(text: string): void {
    for (const line of this.#log.push(text)) {
      const length = TRANSFERRED.exec(line)?.[1];
      if (length !== undefined) this.#lengths.push(Number(length));
      else if (line.includes(CONNECTED)) this.isConnected = true;
      else this.error ??= ERROR.exec(line)?.[1];
    }
  }

  /** Returns the output whose stream is known by now. Consecutive packets of one stream become one frame. */
  takeFrames(): OutputFrame[] {
    const runs: { readonly stream: OutputFrame['stream']; readonly parts: Buffer[] }[] = [];
    for (let part = this.#takePart(); part !== undefined; part = this.#takePart()) {
      const last = runs.at(-1);
      if (last?.stream === this.#stream) last.parts.push(part);
      else if (part.length > 0) runs.push({ stream: this.#stream, parts: [part] });
    }
    return runs.map(({ stream, parts }) => ({ stream, bytes: Buffer.concat(parts) }));
  }

  /** Removes the bytes that the first chunk has of the current packet, and returns them without the stream byte. */
  #takePart(): Buffer | undefined {
    const chunk = this.#chunks[0];
    if (chunk === undefined) return undefined;
    let start = 0;
    if (this.#remainingBytes === 0) {
      const length = this.#lengths.shift();
      if (length === undefined) return undefined;
      this.#stream = chunk[0] === STDOUT ? 'stdout' : 'stderr';
      this.#remainingBytes = length;
      start = 1;
    }
    const end = Math.min(chunk.length, this.#remainingBytes);
    this.#remainingBytes -= end;
    if (end === chunk.length) this.#chunks.shift();
    else this.#chunks[0] = chunk.subarray(end);
    return chunk.subarray(start, end);
  }
}
