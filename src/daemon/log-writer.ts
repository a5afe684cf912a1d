import { Backoff, type Cancel, type Clock } from '../base/index.ts';

/** Bytes that may wait for a reader of the log: some thousand lines. Of what comes beyond, the last lines are kept and the others counted. */
export const MAX_WAITING_BYTES = 1024 * 1024;

/** The newest lines are kept beyond that: those of a process that ends tell most. */
export const LAST_LINES = 64;

/** The backoff while the pipe is full. The writer polls, because no event reports that the pipe has drained. */
const WRITE_BACKOFF = { initialMs: 10, maxMs: 500 };

/** Where lines go. */
export interface LineSink {
  /** Writes what is taken at once and returns how many bytes that were, 0 when there is no room. Throws when there is no way. */
  write(bytes: Uint8Array): number;
  /** Stops the thread for so long. For the end of the process, when nothing else is to be done. */
  pause(ms: number): void;
}

interface Waiting {
  readonly bytes: Uint8Array;
  /** Lines that it stands for: one, or those that it counts. */
  readonly lines: number;
}

/**
 * Writes lines in the turn in which they come, as long as somebody reads them; never waits for a reader. Lines that can't be
 * written wait up to a limit; those beyond are counted, and the count is told in their place once there is room.
 */
export class LogWriter {
  readonly #sink: LineSink;
  readonly #clock: Clock;
  /** A line about lines that were dropped. */
  readonly #tell: (lines: number) => string;
  #waiting: Waiting[] = [];
  #waitingBytes = 0;
  /** The newest lines, when there was no room for them. */
  #last: string[] = [];
  /** Lines between those that wait and the newest. */
  #dropped = 0;
  readonly #backoff = new Backoff(WRITE_BACKOFF);
  #cancelRetry: Cancel | undefined;

  constructor(sink: LineSink, clock: Clock, tell: (lines: number) => string) {
    this.#sink = sink;
    this.#clock = clock;
    this.#tell = tell;
  }

  write(line: string): void {
    if (this.#waiting.length === 0) this.#closeGap();
    if (this.#last.length > 0 || this.#waitingBytes + line.length > MAX_WAITING_BYTES) this.#keepLast(line);
    else this.#add(line, 1);
    if (this.#cancelRetry === undefined) this.#drain();
  }

  /** Writes out what waits, for at most so long: the last lines of a process that ends. */
  flush(limitMs: number): void {
    for (let leftMs = limitMs; ; leftMs -= WRITE_BACKOFF.initialMs) {
      this.#drain();
      if (this.#waiting.length === 0 || leftMs <= 0) return;
      this.#sink.pause(WRITE_BACKOFF.initialMs);
    }
  }

  #add(line: string, lines: number): void {
    const bytes = Buffer.from(line);
    this.#waiting.push({ bytes, lines });
    this.#waitingBytes += bytes.length;
  }

  #keepLast(line: string): void {
    this.#last.push(line);
    if (this.#last.length <= LAST_LINES) return;
    this.#last.shift();
    this.#dropped++;
  }

  /** All that waited is written: the count of what is missing follows, then the newest. */
  #closeGap(): void {
    const lines = this.#dropped;
    const last = this.#last;
    this.#dropped = 0;
    this.#last = [];
    if (lines > 0) this.#add(this.#tell(lines), lines);
    for (const line of last) this.#add(line, 1);
  }

  #drain(): void {
    this.#cancelRetry?.();
    this.#cancelRetry = undefined;
    for (let first = this.#waiting[0]; first !== undefined; first = this.#waiting[0]) {
      const taken = this.#take(first.bytes);
      if (taken === undefined) return;
      if (taken > 0) this.#backoff.reset();
      this.#waitingBytes -= taken;
      if (taken < first.bytes.length) {
        this.#waiting[0] = { ...first, bytes: first.bytes.subarray(taken) };
        this.#retryLater();
        return;
      }
      this.#waiting.shift();
      if (this.#waiting.length === 0) this.#closeGap();
    }
  }

  /** Bytes taken; `undefined` when there is no way for any line, and all that waited were dropped. */
  #take(bytes: Uint8Array): number | undefined {
    try {
      return this.#sink.write(bytes);
    } catch {
      // There is nowhere to tell it but in the count, should a later line find a way.
      for (const { lines } of this.#waiting) this.#dropped += lines;
      this.#dropped += this.#last.length;
      this.#last = [];
      this.#waiting = [];
      this.#waitingBytes = 0;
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
