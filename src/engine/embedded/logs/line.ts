import { parseTimestamp, type Timestamp, timestampFromNanos } from '../../../model/index.ts';

/** One line of a log file. It holds container output up to a newline or up to the end of the monitor's buffer. */
export interface LogLine {
  readonly stream: 'stdout' | 'stderr';
  /** In UTC and without trailing zeros, so that `compareTimestamps` applies. */
  readonly at: Timestamp;
  /** The content without the trailing newline. If `isPartial` is true, the container did not write a newline. */
  readonly bytes: Uint8Array;
  readonly isPartial: boolean;
}

/** The line format is: TIME SP stdout|stderr SP F|P SP bytes LF. P marks a line that continues in the stream's next line. */
const PREFIX_PATTERN = /^(\S+) (stdout|stderr) ([FP]) /;
const MAX_PREFIX_BYTES = 48;
/** Matches a time in UTC, as monitors write it. The second group is the fraction without its trailing zeros. */
const UTC_PATTERN = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?=\.\d{9}\+)(?:(\.\d*[1-9])|\.)0*\+00:00$/;

/** Converts the usual format as text, which is several times faster than parsing and formatting it. */
function normalizeTime(text: string): Timestamp | undefined {
  const utc = UTC_PATTERN.exec(text);
  if (utc !== null) return `${utc[1]}${utc[2] ?? ''}Z`;
  const ns = parseTimestamp(text);
  return ns === undefined ? undefined : timestampFromNanos(ns);
}

/** Parses one line, without its newline, in the Kubernetes log file format. Returns `undefined` if it is malformed. */
export function parseLogLine(line: Buffer): LogLine | undefined {
  const match = PREFIX_PATTERN.exec(line.toString('latin1', 0, MAX_PREFIX_BYTES));
  const at = match === null ? undefined : normalizeTime(match[1] ?? '');
  if (match === null || at === undefined) return undefined;
  const stream = match[2] === 'stdout' ? 'stdout' : 'stderr';
  return { stream, at, bytes: line.subarray(match[0].length), isPartial: match[3] === 'P' };
}

const NEWLINE = 0x0a;

/** Splits the chunks of a growing file into lines. An unterminated line is buffered until the next chunk. */
export class LineSplitter {
  #remainder: Buffer = Buffer.alloc(0);
  /** The last parsed line and its prefix (time, stream and tag). */
  #last: { readonly line: LogLine; readonly prefix: Uint8Array } | undefined;

  push(bytes: Buffer): LogLine[] {
    const joined = this.#remainder.length === 0 ? bytes : Buffer.concat([this.#remainder, bytes]);
    const lines: LogLine[] = [];
    let start = 0;
    for (let end = joined.indexOf(NEWLINE); end >= 0; end = joined.indexOf(NEWLINE, start)) {
      // A power failure can leave NUL bytes at the end of a file, and the next line then follows them.
      while (joined[start] === 0) start++;
      const line = this.#parse(joined, start, end);
      if (line !== undefined) lines.push(line);
      start = end + 1;
    }
    this.#remainder = joined.subarray(start);
    return lines;
  }

  /** Reuses the last parsed prefix, because parsing is the main cost and lines from one monitor read share a prefix. */
  #parse(bytes: Buffer, start: number, end: number): LogLine | undefined {
    if (this.#last !== undefined && startsWithAt(bytes, start, this.#last.prefix)) {
      const { stream, at, isPartial } = this.#last.line;
      return { stream, at, bytes: bytes.subarray(start + this.#last.prefix.length, end), isPartial };
    }
    const line = parseLogLine(bytes.subarray(start, end));
    if (line !== undefined) this.#last = { line, prefix: bytes.subarray(start, end - line.bytes.length) };
    return line;
  }
}

function startsWithAt(bytes: Uint8Array, start: number, prefix: Uint8Array): boolean {
  for (let at = 0; at < prefix.length; at++) if (bytes[start + at] !== prefix[at]) return false;
  return true;
}
