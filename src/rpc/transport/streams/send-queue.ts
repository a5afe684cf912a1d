import type { Schedule } from '../agent/memory-transport.ts';
import { FrameWriter } from '../framing/frames.ts';
import type { Link } from '../link.ts';
import type { Source } from './stream-handler.ts';

export interface OutboxOptions {
  readonly link: Link;
  readonly soon: Schedule;
  /** Bytes of streams that may be under way. */
  readonly windowBytes: number;
  readonly onWritten: (waitingBytes: number) => void;
}

/**
 * What leaves a connection, and in which order: calls and answers at once, streams in turn, a piece each. Of streams no more is under
 * way than the window, so that a call waits for that much at most, wherever the rest would pile up: in this process, in the kernels or on
 * the way.
 */
export class Outbox {
  readonly writer: FrameWriter;
  readonly #link: Link;
  readonly #soon: Schedule;
  readonly #windowBytes: number;
  readonly #onWritten: (waitingBytes: number) => void;
  readonly #ready: Source[] = [];
  #underWayBytes = 0;
  #isAwake = false;
  #isOver = false;

  /** `soon` runs later in the same turn, once for all that was written in it; then `onWritten` hears what still waits. */
  constructor({ link, soon, windowBytes, onWritten }: OutboxOptions) {
    this.#link = link;
    this.#soon = soon;
    this.#windowBytes = windowBytes;
    this.#onWritten = onWritten;
    this.writer = new FrameWriter((bytes) => link.write(bytes));
  }

  wake(): void {
    if (this.#isAwake || this.#isOver) return;
    this.#isAwake = true;
    this.#soon(() => {
      this.#isAwake = false;
      if (this.#isOver) return;
      this.flush();
      this.#onWritten(this.#link.waitingBytes);
    });
  }

  /** The source has something to send; it stands in the queue once. */
  enqueue(source: Source): void {
    this.#ready.push(source);
    this.wake();
  }

  /** The other side has read so many bytes of streams. */
  noteCarried(bytes: number): void {
    this.#underWayBytes = Math.max(0, this.#underWayBytes - bytes);
    if (this.#ready.length > 0) this.wake();
  }

  flush(): void {
    if (this.#isOver) return;
    while (this.#underWayBytes < this.#windowBytes) {
      const source = this.#ready.shift();
      if (source === undefined) break;
      const bytes = source.writePiece();
      this.#underWayBytes += bytes;
      if (bytes > 0) this.#ready.push(source);
    }
    this.writer.flush();
  }

  /** Sends what was written, and nothing more of any stream. */
  finish(): void {
    this.#ready.length = 0;
    this.flush();
    this.#isOver = true;
  }
}
