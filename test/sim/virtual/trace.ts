import { createHash } from 'node:crypto';
import type { Timeline } from './timeline.ts';

/** Number of recent lines retained for failure reports. */
const MAX_RETAINED_LINES = 400;

/** Number of lines hashed per batch. */
const LINES_PER_UPDATE = 512;

/**
 * The log of a run, with lines such as `12.345678 worker2 task web.1 running`. Its hash shows whether two runs were
 * identical.
 */
export class Trace {
  readonly #timeline: Timeline;
  readonly #onLine: ((line: string) => void) | undefined;
  readonly #hash = createHash('sha256');
  readonly #recent: string[] = [];
  #unhashed: string[] = [];
  #lineCount = 0;

  constructor(timeline: Timeline, onLine?: (line: string) => void) {
    this.#timeline = timeline;
    this.#onLine = onLine;
  }

  record(source: string, message: string): void {
    const line = `${(this.#timeline.now / 1e6).toFixed(6)} ${source} ${message}`;
    this.#onLine?.(line);
    this.#unhashed.push(line);
    if (this.#unhashed.length === LINES_PER_UPDATE) this.#flush();
    this.#recent[this.#lineCount++ % MAX_RETAINED_LINES] = line;
  }

  /** Returns the most recent lines, oldest first. */
  tail(count: number): readonly string[] {
    const from = Math.max(0, this.#lineCount - Math.min(count, MAX_RETAINED_LINES));
    return Array.from(
      { length: this.#lineCount - from },
      (_, index) => this.#recent[(from + index) % MAX_RETAINED_LINES] ?? '',
    );
  }

  /** Returns the hash of all lines. The trace cannot be used afterward. */
  digest(): string {
    this.#flush();
    return this.#hash.digest('hex');
  }

  #flush(): void {
    this.#hash.update(this.#unhashed.join('\n'));
    this.#unhashed = [];
  }
}
