import { createHash } from 'node:crypto';
import type { Timeline } from './timeline.ts';

/** Lines that a report of a failure shows. */
const KEPT_LINES = 400;

/** Lines hashed together. */
const LINES_PER_UPDATE = 512;

/** What happened in a run, line by line: `12.345678 worker2 task web.1 running`. Its hash tells two runs apart. */
export class Trace {
  readonly #timeline: Timeline;
  readonly #onLine: ((line: string) => void) | undefined;
  readonly #hash = createHash('sha256');
  readonly #last: string[] = [];
  #unhashed: string[] = [];
  #lines = 0;

  constructor(timeline: Timeline, onLine?: (line: string) => void) {
    this.#timeline = timeline;
    this.#onLine = onLine;
  }

  note(who: string, what: string): void {
    const line = `${(this.#timeline.now / 1e6).toFixed(6)} ${who} ${what}`;
    this.#onLine?.(line);
    this.#unhashed.push(line);
    if (this.#unhashed.length === LINES_PER_UPDATE) this.#flush();
    this.#last[this.#lines++ % KEPT_LINES] = line;
  }

  /** The newest lines, oldest first. */
  tail(count: number): readonly string[] {
    const from = Math.max(0, this.#lines - Math.min(count, KEPT_LINES));
    return Array.from({ length: this.#lines - from }, (_, at) => this.#last[(from + at) % KEPT_LINES] ?? '');
  }

  /** Of all lines so far; ends the trace. */
  digest(): string {
    this.#flush();
    return this.#hash.digest('hex');
  }

  #flush(): void {
    this.#hash.update(this.#unhashed.join('\n'));
    this.#unhashed = [];
  }
}
