import { parseTimestamp } from '../../../model/index.ts';

/** One line of a log file. It holds container output up to a newline or up to the end of the monitor's buffer. */
export interface LogLine {
  readonly stream: 'stdout' | 'stderr';
  readonly atNs: bigint;
  /** The content without the trailing newline. If `isPartial` is true, the container did not write a newline. */
  readonly bytes: Uint8Array;
  readonly isPartial: boolean;
}

const SPACE = 0x20;
const decoder = new TextDecoder();

// Line format: TIME SP stdout|stderr SP F|P SP bytes LF. F marks a full line, and P one that continues in the stream's
// next line.
/** Parses one line, without its newline, in the Kubernetes log file format. Returns `undefined` if it is malformed. */
export function parseLogLine(line: Uint8Array): LogLine | undefined {
  const first = line.indexOf(SPACE);
  const second = line.indexOf(SPACE, first + 1);
  const third = line.indexOf(SPACE, second + 1);
  if (first < 0 || second < 0 || third < 0) return undefined;
  const stream = decoder.decode(line.subarray(first + 1, second));
  const tag = decoder.decode(line.subarray(second + 1, third));
  const atNs = parseTimestamp(decoder.decode(line.subarray(0, first)));
  if ((stream !== 'stdout' && stream !== 'stderr') || (tag !== 'F' && tag !== 'P') || atNs === undefined)
    return undefined;
  return { stream, atNs, bytes: line.subarray(third + 1), isPartial: tag === 'P' };
}

const NEWLINE = 0x0a;

/** Splits the chunks of a growing file into lines. An unterminated line is buffered until the next chunk. */
export class LineSplitter {
  #remainder: Uint8Array = new Uint8Array(0);
  /** The last parsed line and its prefix (time, stream and tag). */
  #last: { readonly line: LogLine; readonly prefix: Uint8Array } | undefined;

  push(bytes: Uint8Array): LogLine[] {
    const joined = this.#remainder.length === 0 ? bytes : Buffer.concat([this.#remainder, bytes]);
    const lines: LogLine[] = [];
    let start = 0;
    for (let end = joined.indexOf(NEWLINE); end >= 0; end = joined.indexOf(NEWLINE, start)) {
      const line = this.#parse(joined, start, end);
      if (line !== undefined) lines.push(line);
      start = end + 1;
    }
    this.#remainder = joined.slice(start);
    return lines;
  }

  /** Reuses the last parsed prefix, because parsing is the main cost and lines from one monitor read share a prefix. */
  #parse(bytes: Uint8Array, start: number, end: number): LogLine | undefined {
    if (this.#last !== undefined && startsWithAt(bytes, start, this.#last.prefix)) {
      const { stream, atNs, isPartial } = this.#last.line;
      return { stream, atNs, bytes: bytes.subarray(start + this.#last.prefix.length, end), isPartial };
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
