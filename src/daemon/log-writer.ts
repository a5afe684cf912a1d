import { Backoff, type Cancel, type Clock } from '../base/index.ts';

/**
 * The maximum number of bytes to queue for a slow reader, which is a few thousand lines. Beyond this limit, only the
 * newest lines are kept and the others are counted.
 */
export const MAX_QUEUED_BYTES = 1024 * 1024;

/** How many of the newest lines to keep when the queue is full. A process's last lines are the most useful. */
export const TAIL_LINES = 64;

/** The backoff while the pipe is full. The writer polls, because no event reports that the pipe has drained. */
const WRITE_BACKOFF = { initialMs: 10, maxMs: 500 };

/** The destination of log lines. */
export interface LineSink {
  /** Writes without blocking and returns the byte count, which is 0 if the sink is full. Throws if it is broken. */
  write(bytes: Uint8Array): number;
  /** Blocks the thread for `ms` milliseconds. Used only while the process exits. */
  pause(ms: number): void;
}

interface QueuedLine {
  readonly bytes: Uint8Array;
  /** The number of log lines that this entry represents: one, or the count in a notice about dropped lines. */
  readonly lines: number;
}

/**
 * Writes log lines synchronously without ever blocking on the reader.
 *
 * Lines that cannot be written are queued up to a limit. Lines beyond the limit are dropped, and a notice with their
 * count is written in their place once the reader catches up.
 */
export class LogWriter {
  readonly #sink: LineSink;
  readonly #clock: Clock;
  /** Formats the notice about dropped lines. */
  readonly #formatDropped: (lines: number) => string;
  #queue: QueuedLine[] = [];
  #queuedBytes = 0;
  /** The newest lines that did not fit in the queue. */
  #tail: string[] = [];
  /** The number of lines dropped between the queue and the tail. */
  #dropped = 0;
  readonly #backoff = new Backoff(WRITE_BACKOFF);
  #cancelRetry: Cancel | undefined;

  constructor(sink: LineSink, clock: Clock, formatDropped: (lines: number) => string) {
    this.#sink = sink;
    this.#clock = clock;
    this.#formatDropped = formatDropped;
  }

  write(line: string): void {
    if (this.#queue.length === 0) this.#enqueueTail();
    if (this.#tail.length > 0 || this.#queuedBytes + line.length > MAX_QUEUED_BYTES) this.#addToTail(line);
    else this.#enqueue(line, 1);
    if (this.#cancelRetry === undefined) this.#drain();
  }

  /** Blocks for up to `timeoutMs` to write the queued lines. Called when the process exits. */
  flush(timeoutMs: number): void {
    for (let remainingMs = timeoutMs; ; remainingMs -= WRITE_BACKOFF.initialMs) {
      this.#drain();
      if (this.#queue.length === 0 || remainingMs <= 0) return;
      this.#sink.pause(WRITE_BACKOFF.initialMs);
    }
  }

  #enqueue(line: string, lines: number): void {
    const bytes = Buffer.from(line);
    this.#queue.push({ bytes, lines });
    this.#queuedBytes += bytes.length;
  }

  #addToTail(line: string): void {
    this.#tail.push(line);
    if (this.#tail.length <= TAIL_LINES) return;
    this.#tail.shift();
    this.#dropped++;
  }

  /** Queues the notice about dropped lines, followed by the tail. Called when the queue is empty. */
  #enqueueTail(): void {
    const lines = this.#dropped;
    const tail = this.#tail;
    this.#dropped = 0;
    this.#tail = [];
    if (lines > 0) this.#enqueue(this.#formatDropped(lines), lines);
    for (const line of tail) this.#enqueue(line, 1);
  }

  #drain(): void {
    this.#cancelRetry?.();
    this.#cancelRetry = undefined;
    for (let first = this.#queue[0]; first !== undefined; first = this.#queue[0]) {
      const written = this.#tryWrite(first.bytes);
      if (written === undefined) return;
      if (written > 0) this.#backoff.reset();
      this.#queuedBytes -= written;
      if (written < first.bytes.length) {
        this.#queue[0] = { ...first, bytes: first.bytes.subarray(written) };
        this.#retryLater();
        return;
      }
      this.#queue.shift();
      if (this.#queue.length === 0) this.#enqueueTail();
    }
  }

  /** Returns the number of bytes written, or `undefined` if the sink is broken and all queued lines were dropped. */
  #tryWrite(bytes: Uint8Array): number | undefined {
    try {
      return this.#sink.write(bytes);
    } catch {
      // The error cannot be logged. Count the lost lines in case the sink recovers.
      for (const { lines } of this.#queue) this.#dropped += lines;
      this.#dropped += this.#tail.length;
      this.#tail = [];
      this.#queue = [];
      this.#queuedBytes = 0;
      return undefined;
    }
  }

  #retryLater(): void {
    this.#cancelRetry = this.#clock.after(this.#backoff.next(), () => {
      this.#cancelRetry = undefined;
      this.#drain();
    });
  }
}
