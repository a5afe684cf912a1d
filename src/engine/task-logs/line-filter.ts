import { isAscii } from 'node:buffer';
import { LineSplitter, type LogLine } from '../embedded/logs/line.ts';

const NEWLINE = 0x0a;
const CARRIAGE_RETURN = 0x0d;
/** Lines are decoded in slices of about this size. V8 would request new pages from the kernel for each larger string. */
const SLICE_BYTES = 32 * 1024;
/** Offsets in a line such as `2030-01-31T08:00:00.000000000+00:00 stdout F text`. */
const ZONE_OFFSET = 29;
const SPACE_OFFSET = 35;
/** The first letter that differs between `stdout` and `stderr`. */
const STREAM_OFFSET = 39;
const TAG_OFFSET = 43;
const TEXT_OFFSET = 45;

/** Selects lines. Times are in UTC with nine fractional digits, and `until` is exclusive. */
export interface LineCriteria {
  readonly since: string | undefined;
  readonly until: string | undefined;
  readonly pattern: RegExp | undefined;
}

export function isInRange({ since, until }: LineCriteria, time: string): boolean {
  return (since === undefined || time >= since) && (until === undefined || time < until);
}

/**
 * Splits a log file like `LineSplitter`, but skips most lines that cannot match without parsing them, which is several
 * times faster. It keeps the fragments of long lines and lines in unusual formats, so the caller must check again.
 */
export class FilteringSplitter {
  readonly #criteria: LineCriteria;
  readonly #splitter = new LineSplitter();
  #remainder: Buffer = Buffer.alloc(0);
  /** For each stream, whether its next line may continue a fragment. The previous file may have ended with one. */
  readonly #mayContinue = { stdout: true, stderr: true };

  constructor(criteria: LineCriteria) {
    this.#criteria = criteria;
  }

  push(chunk: Buffer): LogLine[] {
    const [firstEnd, lastEnd] = [chunk.indexOf(NEWLINE) + 1, chunk.lastIndexOf(NEWLINE) + 1];
    if (firstEnd === 0) {
      this.#remainder = Buffer.concat([this.#remainder, chunk]);
      return [];
    }
    const kept: Buffer[] = [];
    // Only the line that spans two chunks is copied.
    this.#filter(Buffer.concat([this.#remainder, chunk.subarray(0, firstEnd)]), kept);
    for (let start = firstEnd; start < lastEnd;) {
      const end = chunk.indexOf(NEWLINE, Math.min(start + SLICE_BYTES, lastEnd - 1)) + 1;
      this.#filter(chunk.subarray(start, end), kept);
      start = end;
    }
    this.#remainder = chunk.subarray(lastEnd);
    return this.#splitter.push(Buffer.concat(kept));
  }

  /** Adds the lines that may match to `kept`. `bytes` consists of whole lines. */
  #filter(bytes: Buffer, kept: Buffer[]): void {
    // In Latin-1, characters have the same offsets as bytes.
    const text = bytes.toString('latin1');
    const utf8 = isAscii(bytes) ? undefined : bytes;
    for (let start = 0, end = text.indexOf('\n'); end >= 0; start = end + 1, end = text.indexOf('\n', start))
      if (this.#mayMatch(text, start, end, utf8)) kept.push(bytes.subarray(start, end + 1));
  }

  /** @param utf8 The bytes of `text`, unless they are all ASCII. */
  #mayMatch(text: string, start: number, end: number, utf8: Buffer | undefined): boolean {
    if (text[start + SPACE_OFFSET] !== ' ' || text[start + TEXT_OFFSET - 1] !== ' ') {
      this.#mayContinue.stdout = true;
      this.#mayContinue.stderr = true;
      return true;
    }
    const isPartial = text[start + TAG_OFFSET] === 'P';
    const stream = text[start + STREAM_OFFSET] === 'o' ? 'stdout' : 'stderr';
    if (isPartial || this.#mayContinue[stream]) {
      this.#mayContinue[stream] = isPartial;
      return true;
    }
    const { since, until, pattern } = this.#criteria;
    const canCompareTime = (since ?? until) !== undefined && text.startsWith('+00:00', start + ZONE_OFFSET);
    if (canCompareTime && !isInRange(this.#criteria, `${text.slice(start, start + ZONE_OFFSET)}Z`)) return false;
    if (pattern === undefined) return true;
    const [from, to] = [start + TEXT_OFFSET, text.charCodeAt(end - 1) === CARRIAGE_RETURN ? end - 1 : end];
    return pattern.test(utf8 === undefined ? text.slice(from, to) : utf8.toString('utf8', from, to));
  }
}
