import { randomBytes } from 'node:crypto';
import type { Timestamp } from '../../../../model/index.ts';
import type { LogLine } from '../line.ts';

/** Docker splits longer lines into parts of this size, and collectors are configured for it. */
const MAX_MESSAGE_BYTES = 16_384;

/** A line of output without its newline, or a part of a long line. */
export interface LogMessage {
  readonly stream: LogLine['stream'];
  readonly at: Timestamp;
  readonly bytes: Buffer;
  /** All parts of a line have the same ID and time. Ordinals start at 1. */
  readonly part?: { readonly id: string; readonly ordinal: number; readonly isLast: boolean };
}

interface UnfinishedLine {
  readonly at: Timestamp;
  /** The bytes that are not in a message yet, as Latin-1. */
  readonly text: string;
  /** The most recent part of this line. */
  readonly part: LogMessage['part'];
}

/** The line of each stream that has no newline yet. It is saved as JSON together with the read position. */
export type UnfinishedLines = { [Stream in LogLine['stream']]?: UnfinishedLine | undefined };

/** Converts the lines of a log file to messages. It updates `unfinished`, which carries over to the next call. */
export function toMessages(lines: readonly LogLine[], unfinished: UnfinishedLines): LogMessage[] {
  const messages: LogMessage[] = [];
  for (const line of lines) {
    const { stream } = line;
    const start = unfinished[stream];
    const at = start?.at ?? line.at;
    let part = start?.part;
    let bytes = Buffer.from(line.bytes.buffer, line.bytes.byteOffset, line.bytes.length);
    if (start !== undefined) bytes = Buffer.concat([Buffer.from(start.text, 'latin1'), bytes]);
    while (bytes.length > MAX_MESSAGE_BYTES) {
      const end = characterStart(bytes, MAX_MESSAGE_BYTES);
      part = { id: part?.id ?? randomBytes(32).toString('hex'), ordinal: (part?.ordinal ?? 0) + 1, isLast: false };
      messages.push({ stream, at, bytes: bytes.subarray(0, end), part });
      bytes = bytes.subarray(end);
    }
    unfinished[stream] = line.isPartial ? { at, text: bytes.toString('latin1'), part } : undefined;
    if (line.isPartial) continue;
    if (part === undefined) messages.push({ stream, at, bytes });
    else messages.push({ stream, at, bytes, part: { id: part.id, ordinal: part.ordinal + 1, isLast: true } });
  }
  return messages;
}

/** Returns the messages of a container that exited without a final newline, and clears `unfinished`. */
export function finishLines(unfinished: UnfinishedLines): LogMessage[] {
  const ends = (['stdout', 'stderr'] as const).flatMap((stream) => {
    const line = unfinished[stream];
    return line === undefined ? [] : [{ stream, at: line.at, bytes: Buffer.alloc(0), isPartial: false }];
  });
  return toMessages(ends, unfinished);
}

/** Moves an offset back to the start of its UTF-8 character, because a split character would be lost in JSON. */
function characterStart(bytes: Buffer, offset: number): number {
  for (let at = offset; at > offset - 4; at--) if ((bytes.readUInt8(at) & 0xc0) !== 0x80) return at;
  return offset;
}
