import { type FSWatcher, watch } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { parseTimestamp, parseUnixNanos } from '../../../model/index.ts';
import type { ContainerLogOptions, ContainerLogRecord } from '../../port/container.ts';
import type { OutputFrame } from '../../port/exec.ts';
import { embeddedError } from '../errors.ts';
import {
  isSameFile,
  type LogFile,
  type LogFileId,
  type LogPosition,
  listLogFiles,
  logEnd,
  openIfThere,
} from './files.ts';
import { asWritten, LineJoiner } from './join.ts';
import { LineSplitter, type LogLine } from './line.ts';

/** What is read of a file at once. */
const CHUNK_BYTES = 65_536;
/** First look back for the last lines; four times as far each time that it was not enough. */
const TAIL_WINDOW_BYTES = 262_144;

export interface LogSource {
  readonly directory: string;
  /** Whether nothing more will be written; asked before the last look at the files. */
  hasEnded(): boolean;
  /** Calls back once when `hasEnded` may have changed; returns how to take that back. */
  onEnd(wake: () => void): () => void;
}

function timeOption(name: string, text: string | undefined): bigint | undefined {
  if (text === undefined || text === '' || text === '0') return undefined;
  const ns = parseTimeNs(text);
  if (ns === undefined) throw embeddedError('container-log-option-invalid', { name, value: text });
  return ns;
}

/** Reads one file from an offset to its present end, or to `limit` before it. */
async function* readFrom(file: FileHandle, offset: { at: number }, limit: number): AsyncGenerator<Uint8Array> {
  for (;;) {
    const buffer = Buffer.allocUnsafe(CHUNK_BYTES);
    const { bytesRead } = await file.read(buffer, 0, Math.min(CHUNK_BYTES, limit - offset.at), offset.at);
    if (bytesRead === 0) return;
    offset.at += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

/** All lines of a log in order up to `end`, read by read; without one it goes on with what comes until the source has ended. */
async function* lines(
  source: LogSource,
  start: LogPosition | undefined,
  end: LogPosition | undefined,
  signal: AbortSignal,
): AsyncGenerator<readonly LogLine[]> {
  const alarm = end === undefined ? new Alarm(source, signal) : undefined;
  let reading: Reading | undefined;
  try {
    while (!signal.aborted) {
      // Asked before looking, so that what was written before the end is seen.
      const isLast = end !== undefined || source.hasEnded();
      alarm?.arm();
      const files = await listLogFiles(source.directory);
      if (reading !== undefined) {
        // Nothing is written to a file once its successor is there: where the list shows one, this reads to the very end.
        const isEnd = end !== undefined && isSameFile(reading, end);
        const limit = isEnd ? end.offset : Number.POSITIVE_INFINITY;
        for await (const bytes of readFrom(reading.file, reading.offset, limit)) yield reading.splitter.push(bytes);
        if (isEnd) return;
      }
      const next = reading === undefined ? firstFile(files, start) : nextFile(files, reading);
      if (next === undefined) {
        if (isLast) return;
        await alarm?.wait();
        continue;
      }
      // The last that was asked for is gone: all that is left is newer.
      if (end !== undefined && next.sequence >= end.sequence && !isSameFile(next, end)) return;
      const opened = await beginReading(next, start);
      // Rotated away since the list was made: the next one says what comes now.
      if (opened === undefined) continue;
      const before = reading;
      reading = opened;
      await before?.file.close();
    }
  } finally {
    alarm?.close();
    await reading?.file.close();
  }
}

/** A file that is being read. */
interface Reading extends LogFileId {
  readonly file: FileHandle;
  readonly offset: { at: number };
  readonly splitter: LineSplitter;
}

async function beginReading(known: LogFile, start: LogPosition | undefined): Promise<Reading | undefined> {
  const file = await openIfThere(known);
  if (file === undefined) return undefined;
  const offset = { at: start !== undefined && isSameFile(known, start) ? start.offset : 0 };
  return { ...known, file, offset, splitter: new LineSplitter() };
}

/** Where that of `start` is gone, the oldest that is newer. */
function firstFile(files: readonly LogFile[], start: LogPosition | undefined): LogFile | undefined {
  return files.find(({ sequence }) => sequence >= (start?.sequence ?? 0));
}

/** The oldest that is newer, also where ours is gone. Its inode is no other's while it is open. */
function nextFile(files: readonly LogFile[], reading: Reading): LogFile | undefined {
  return files.find(({ inode, sequence }) => sequence >= reading.sequence && inode !== reading.inode);
}

function watchIfThere(directory: string, onChange: () => void): FSWatcher | undefined {
  try {
    return watch(directory, onChange);
  } catch (cause) {
    if (cause instanceof Error && 'code' in cause && cause.code === 'ENOENT') return undefined;
    throw cause;
  }
}

/** Wakes a follower when the log's directory changes or the container ends. */
class Alarm {
  readonly #signal: AbortSignal;
  readonly #release: Array<() => void> = [];
  #isRung = false;
  #wake: (() => void) | undefined;

  constructor(source: LogSource, signal: AbortSignal) {
    this.#signal = signal;
    const ring = (): void => {
      this.#isRung = true;
      this.#wake?.();
    };
    const watcher = watchIfThere(source.directory, ring);
    // The directory goes with the container; the follower then finds that the source has ended.
    watcher?.on('error', ring);
    signal.addEventListener('abort', ring);
    this.#release.push(
      () => watcher?.close(),
      source.onEnd(ring),
      () => signal.removeEventListener('abort', ring),
    );
  }

  arm(): void {
    this.#isRung = false;
  }

  async wait(): Promise<void> {
    if (!this.#isRung && !this.#signal.aborted)
      await new Promise<void>((wake) => {
        this.#wake = wake;
      });
    this.#wake = undefined;
  }

  close(): void {
    for (const release of this.#release) release();
  }
}

type Wanted = (line: { readonly stream: LogLine['stream']; readonly atNs: bigint }) => boolean;

/** Where the last `count` wanted records begin; `undefined` when that is the log's beginning. */
async function findTail(directory: string, count: number, isWanted: Wanted): Promise<LogPosition | undefined> {
  const files = await listLogFiles(directory);
  const newest = files.at(-1);
  if (newest === undefined) return undefined;
  let missing = count;
  for (const known of files.toReversed()) {
    const file = await openIfThere(known);
    // Rotated away since the look: the last lines are elsewhere.
    if (file === undefined && known === newest) return findTail(directory, count, isWanted);
    if (file === undefined) continue;
    try {
      const { size } = await file.stat();
      for (let window = TAIL_WINDOW_BYTES; ; window *= 4) {
        const from = Math.max(0, size - window);
        const ends = await recordEnds(file, { from, to: size, isLast: known === newest }, isWanted);
        if (ends.length > missing) return { ...known, offset: ends[ends.length - missing - 1] ?? from };
        if (from > 0) continue;
        missing -= ends.length;
        break;
      }
    } finally {
      await file.close();
    }
    if (missing === 0) return { ...known, offset: 0 };
  }
  return undefined;
}

interface Span {
  readonly from: number;
  readonly to: number;
  /** Nothing follows: a line that is open at the end is one, as the last words of a prompt or a crash are. */
  readonly isLast: boolean;
}

/** Offsets behind each wanted record of a span. */
async function recordEnds(file: FileHandle, { from, to, isLast }: Span, isWanted: Wanted): Promise<number[]> {
  const buffer = Buffer.allocUnsafe(to - from);
  const { bytesRead } = await file.read(buffer, 0, to - from, from);
  const bytes = buffer.subarray(0, bytesRead);
  const ends: number[] = [];
  const open = new Map<LogLine['stream'], number>();
  let start = from === 0 ? 0 : bytes.indexOf(0x0a) + 1;
  for (let end = bytes.indexOf(0x0a, start); end >= 0; end = bytes.indexOf(0x0a, start)) {
    const [line] = new LineSplitter().push(bytes.subarray(start, end + 1));
    start = end + 1;
    if (line === undefined || !isWanted(line)) continue;
    if (line.isPartial) open.set(line.stream, from + start);
    else {
      ends.push(from + start);
      open.delete(line.stream);
    }
  }
  return isLast ? [...ends, ...open.values()].sort((one, other) => one - other) : ends;
}

/**
 * The output of a container, oldest first, chosen as `docker logs` chooses. Pull-based: nothing is read ahead. With `follow` it ends
 * when the container has ended, without at what is there; in both cases when `signal` aborts.
 */
export async function* readLog(
  source: LogSource,
  options: ContainerLogOptions,
  signal: AbortSignal,
): AsyncGenerator<ContainerLogRecord> {
  const since = timeOption('since', options.since);
  const until = timeOption('until', options.until);
  const isWanted: Wanted = ({ stream, atNs }) =>
    options[stream] && (since === undefined || atNs >= since) && (until === undefined || atNs <= until);
  if (options.tail === 0 && !options.follow) return;
  const start =
    options.tail === undefined || options.tail < 0
      ? undefined
      : await findTail(source.directory, options.tail, isWanted);
  // What is written while this reads comes after the last lines that were asked for.
  let left = options.follow || (options.tail ?? -1) < 0 ? undefined : options.tail;
  // One who writes faster than this reads would never let it end.
  const end = options.follow ? undefined : await logEnd(source.directory);
  if (end === undefined && !options.follow) return;
  const joiner = new LineJoiner();
  reading: for await (const read of lines(source, start, end, signal)) {
    for (const line of read) {
      if (until !== undefined && line.atNs > until && options.follow) break reading;
      const record = joiner.push(line);
      if (record === undefined || !isWanted({ stream: line.stream, atNs: record.atNs })) continue;
      yield record.record;
      if (left !== undefined && !line.isPartial && --left === 0) return;
    }
  }
  for (const { record, atNs } of joiner.flush()) if (isWanted({ stream: record.stream, atNs })) yield record;
}

/** The output from `after` on, or all of it, as it was written: a prompt does not wait for its newline. Ends as `readLog` does. */
export async function* readOutput(
  source: LogSource,
  { after, follow }: { readonly after: LogPosition | undefined; readonly follow: boolean },
  signal: AbortSignal,
): AsyncGenerator<OutputFrame> {
  const end = follow ? undefined : await logEnd(source.directory);
  if (end === undefined && !follow) return;
  for await (const read of lines(source, after, end, signal)) yield* asWritten(read);
}

/** Nanoseconds since the epoch of an RFC 3339 time, or of Unix seconds with an optional fraction; `undefined` for anything else. */
export function parseTimeNs(text: string): bigint | undefined {
  return parseUnixNanos(text) ?? parseTimestamp(text);
}
