import type { Schedule } from '../agent/memory-transport.ts';
import { FrameWriter } from '../framing/frames.ts';
import type { Link } from '../link.ts';
import type { ChunkSource } from './stream-handler.ts';

export interface SendQueueOptions {
  readonly link: Link;
  readonly soon: Schedule;
  /** The limit of unacknowledged stream data, in bytes. */
  readonly windowBytes: number;
  readonly onWritten: (waitingBytes: number) => void;
}

/**
 * Orders the outgoing frames of a connection. Calls and responses are sent immediately, and streams are served
 * round-robin, one chunk at a time.
 *
 * Unacknowledged stream data is limited to the window. A call therefore waits behind at most that much data, whether it
 * is buffered in this process, in a kernel or in the network.
 */
export class SendQueue {
  readonly writer: FrameWriter;
  readonly #link: Link;
  readonly #soon: Schedule;
  readonly #windowBytes: number;
  readonly #onWritten: (waitingBytes: number) => void;
  readonly #ready: ChunkSource[] = [];
  #inFlightBytes = 0;
  #isFlushScheduled = false;
  #isClosed = false;

  /** `soon` schedules one flush per event loop iteration. `onWritten` then receives the number of unsent bytes. */
  constructor({ link, soon, windowBytes, onWritten }: SendQueueOptions) {
    this.#link = link;
    this.#soon = soon;
    this.#windowBytes = windowBytes;
    this.#onWritten = onWritten;
    this.writer = new FrameWriter((bytes) => link.write(bytes));
  }

  wake(): void {
    if (this.#isFlushScheduled || this.#isClosed) return;
    this.#isFlushScheduled = true;
    this.#soon(() => {
      this.#isFlushScheduled = false;
      if (this.#isClosed) return;
      this.flush();
      this.#onWritten(this.#link.waitingBytes);
    });
  }

  /** Queues a source that has data to send. A source must not be queued twice. */
  enqueue(source: ChunkSource): void {
    this.#ready.push(source);
    this.wake();
  }

  /** Records that the peer has received this many bytes of stream data. */
  acknowledge(bytes: number): void {
    this.#inFlightBytes = Math.max(0, this.#inFlightBytes - bytes);
    if (this.#ready.length > 0) this.wake();
  }

  flush(): void {
    if (this.#isClosed) return;
    while (this.#inFlightBytes < this.#windowBytes) {
      const source = this.#ready.shift();
      if (source === undefined) break;
      const bytes = source.writeChunk();
      this.#inFlightBytes += bytes;
      if (bytes > 0) this.#ready.push(source);
    }
    this.writer.flush();
  }

  /** Flushes the frames that are already written and stops sending stream data. */
  finish(): void {
    this.#ready.length = 0;
    this.flush();
    this.#isClosed = true;
  }
}
