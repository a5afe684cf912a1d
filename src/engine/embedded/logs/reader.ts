import { type FSWatcher, watch } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { parseTimestamp, parseUnixNanos } from '../../../model/index.ts';
import { systemErrorCode } from '../../errors.ts';
import type { ContainerLogOptions, ContainerLogRecord } from '../../interface/container.ts';
import type { OutputFrame } from '../../interface/exec.ts';
import { embeddedError } from '../errors.ts';
import {
  findLogEnd,
  isSameFile,
  type LogFile,
  type LogFileId,
  type LogPosition,
  listLogFiles,
  openIfExists,
} from './files.ts';
import { LineJoiner, toOutputFrames } from './join.ts';
import { LineSplitter, type LogLine } from './line.ts';

const CHUNK_BYTES = 65_536;
/** Initial size of the backward search for the tail. The window quadruples until enough lines are found. */
const TAIL_WINDOW_BYTES = 262_144;

export interface LogSource {
  readonly directory: string;
  /** Reports whether the log is complete. Readers call this before their final read of the files. */
  hasEnded(): boolean;
  /** Calls `wake` once when `hasEnded` may have changed. Returns a function that unsubscribes. */
  onEnd(wake: () => void): () => void;
}

function parseTimeOption(name: string, text: string | undefined): bigint | undefined {
  if (text === undefined || text === '' || text === '0') return undefined;
  const ns = parseTimeNs(text);
  if (ns === undefined) throw embeddedError('container-log-option-invalid', { name, value: text });
  return ns;
}

/** Reads a file from `offset` to its current end or to `limit`, whichever comes first. */
async function* readFrom(file: FileHandle, offset: { at: number }, limit: number): AsyncGenerator<Uint8Array> {
  for (;;) {
    const buffer = Buffer.allocUnsafe(CHUNK_BYTES);
    const { bytesRead } = await file.read(buffer, 0, Math.min(CHUNK_BYTES, limit - offset.at), offset.at);
    if (bytesRead === 0) return;
    offset.at += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

/** Yields the log's lines up to `end`, in one batch per read. Without `end`, follows the log until the source ends. */
async function* readLines(
  source: LogSource,
  start: LogPosition | undefined,
  end: LogPosition | undefined,
  signal: AbortSignal,
): AsyncGenerator<readonly LogLine[]> {
  const notifier = end === undefined ? new ChangeNotifier(source, signal) : undefined;
  let cursor: FileCursor | undefined;
  try {
    while (!signal.aborted) {
      // Check before reading, so that everything written before the source ended is included.
      const isLast = end !== undefined || source.hasEnded();
      notifier?.reset();
      const files = await listLogFiles(source.directory);
      if (cursor !== undefined) {
        // A file is complete once its successor exists. If the listing shows one, this loop reads the whole file.
        const isEnd = end !== undefined && isSameFile(cursor, end);
        const limit = isEnd ? end.offset : Number.POSITIVE_INFINITY;
        for await (const bytes of readFrom(cursor.file, cursor.offset, limit)) yield cursor.splitter.push(bytes);
        if (isEnd) return;
      }
      const next = cursor === undefined ? firstFile(files, start) : nextFile(files, cursor);
      if (next === undefined) {
        if (isLast) return;
        await notifier?.wait();
        continue;
      }
      // The file that contains `end` was deleted, and all remaining files are newer.
      if (end !== undefined && next.sequence >= end.sequence && !isSameFile(next, end)) return;
      const opened = await openCursor(next, start);
      // The file was rotated after the listing, so list again.
      if (opened === undefined) continue;
      const previous = cursor;
      cursor = opened;
      await previous?.file.close();
    }
  } finally {
    notifier?.close();
    await cursor?.file.close();
  }
}

/** The read state of an open log file. */
interface FileCursor extends LogFileId {
  readonly file: FileHandle;
  readonly offset: { at: number };
  readonly splitter: LineSplitter;
}

async function openCursor(logFile: LogFile, start: LogPosition | undefined): Promise<FileCursor | undefined> {
  const file = await openIfExists(logFile);
  if (file === undefined) return undefined;
  const offset = { at: start !== undefined && isSameFile(logFile, start) ? start.offset : 0 };
  return { ...logFile, file, offset, splitter: new LineSplitter() };
}

/** Returns the file that contains `start`, or the oldest newer file if that one was deleted. */
function firstFile(files: readonly LogFile[], start: LogPosition | undefined): LogFile | undefined {
  return files.find(({ sequence }) => sequence >= (start?.sequence ?? 0));
}

/** Returns the successor of the open file, even if that was deleted. */
function nextFile(files: readonly LogFile[], cursor: FileCursor): LogFile | undefined {
  return files.find(
    ({ inode, sequence }) => sequence > cursor.sequence || (sequence === cursor.sequence && inode !== cursor.inode),
  );
}

function watchIfExists(directory: string, onChange: () => void): FSWatcher | undefined {
  try {
    return watch(directory, onChange);
  } catch (cause) {
    if (systemErrorCode(cause) === 'ENOENT') return undefined;
    throw cause;
  }
}

/** Wakes a follower when the log directory changes or the container exits. */
class ChangeNotifier {
  readonly #signal: AbortSignal;
  readonly #cleanups: Array<() => void> = [];
  #hasChanged = false;
  #wake: (() => void) | undefined;

  constructor(source: LogSource, signal: AbortSignal) {
    this.#signal = signal;
    const notify = (): void => {
      this.#hasChanged = true;
      this.#wake?.();
    };
    const watcher = watchIfExists(source.directory, notify);
    // The directory is deleted with the container. The follower then sees that the source has ended.
    watcher?.on('error', notify);
    signal.addEventListener('abort', notify);
    this.#cleanups.push(
      () => watcher?.close(),
      source.onEnd(notify),
      () => signal.removeEventListener('abort', notify),
    );
  }

  reset(): void {
    this.#hasChanged = false;
  }

  async wait(): Promise<void> {
    if (!this.#hasChanged && !this.#signal.aborted)
      await new Promise<void>((wake) => {
        this.#wake = wake;
      });
    this.#wake = undefined;
  }

  close(): void {
    for (const cleanup of this.#cleanups) cleanup();
  }
}

type LineFilter = (line: { readonly stream: LogLine['stream']; readonly atNs: bigint }) => boolean;

/** Returns the position of the last `count` matching records, or `undefined` to start at the beginning of the log. */
async function findTail(directory: string, count: number, matches: LineFilter): Promise<LogPosition | undefined> {
  const files = await listLogFiles(directory);
  const newest = files.at(-1);
  if (newest === undefined) return undefined;
  let missing = count;
  for (const logFile of files.toReversed()) {
    const file = await openIfExists(logFile);
    // The newest file was rotated after the listing, so start over.
    if (file === undefined && logFile === newest) return findTail(directory, count, matches);
    if (file === undefined) continue;
    try {
      const { size } = await file.stat();
      for (let window = TAIL_WINDOW_BYTES; ; window *= 4) {
        const from = Math.max(0, size - window);
        const ends = await recordEnds(file, { from, to: size, isLast: logFile === newest }, matches);
        if (ends.length > missing) return { ...logFile, offset: ends[ends.length - missing - 1] ?? from };
        if (from > 0) continue;
        missing -= ends.length;
        break;
      }
    } finally {
      await file.close();
    }
    if (missing === 0) return { ...logFile, offset: 0 };
  }
  return undefined;
}

interface Span {
  readonly from: number;
  readonly to: number;
  /** True for the newest file. An unterminated line at its end, such as a prompt, counts as a record. */
  readonly isLast: boolean;
}

/** Returns the end offset of each matching record in a span. */
async function recordEnds(file: FileHandle, { from, to, isLast }: Span, matches: LineFilter): Promise<number[]> {
  const buffer = Buffer.allocUnsafe(to - from);
  const { bytesRead } = await file.read(buffer, 0, to - from, from);
  const bytes = buffer.subarray(0, bytesRead);
  const ends: number[] = [];
  const open = new Map<LogLine['stream'], number>();
  let start = from === 0 ? 0 : bytes.indexOf(0x0a) + 1;
  for (let end = bytes.indexOf(0x0a, start); end >= 0; end = bytes.indexOf(0x0a, start)) {
    const [line] = new LineSplitter().push(bytes.subarray(start, end + 1));
    start = end + 1;
    if (line === undefined || !matches(line)) continue;
    if (line.isPartial) open.set(line.stream, from + start);
    else {
      ends.push(from + start);
      open.delete(line.stream);
    }
  }
  return isLast ? [...ends, ...open.values()].sort((one, other) => one - other) : ends;
}

/**
 * Yields a container's log records, oldest first, filtered as by `docker logs`.
 *
 * The log is read on demand, without read-ahead. With `follow`, the stream ends when the container exits. Otherwise it
 * ends at the current end of the log. It also ends when `signal` aborts.
 */
export async function* readLog(
  source: LogSource,
  options: ContainerLogOptions,
  signal: AbortSignal,
): AsyncGenerator<ContainerLogRecord> {
  const since = parseTimeOption('since', options.since);
  const until = parseTimeOption('until', options.until);
  const matches: LineFilter = ({ stream, atNs }) =>
    options[stream] && (since === undefined || atNs >= since) && (until === undefined || atNs <= until);
  if (options.tail === 0 && !options.follow) return;
  const start =
    options.tail === undefined || options.tail < 0
      ? undefined
      : await findTail(source.directory, options.tail, matches);
  // Count the records, so that lines written during the read do not extend the requested tail.
  let remaining = options.follow || (options.tail ?? -1) < 0 ? undefined : options.tail;
  // Fix the end position now, or a container that writes faster than this reads would keep the stream open forever.
  const end = options.follow ? undefined : await findLogEnd(source.directory);
  if (end === undefined && !options.follow) return;
  const joiner = new LineJoiner();
  reading: for await (const batch of readLines(source, start, end, signal)) {
    for (const line of batch) {
      if (until !== undefined && line.atNs > until && options.follow) break reading;
      const record = joiner.push(line);
      if (record === undefined || !matches({ stream: line.stream, atNs: record.atNs })) continue;
      yield record.record;
      if (remaining !== undefined && !line.isPartial && --remaining === 0) return;
    }
  }
  for (const { record, atNs } of joiner.flush()) if (matches({ stream: record.stream, atNs })) yield record;
}

/**
 * Yields the raw output after `after`, or from the beginning. Partial lines such as prompts are yielded immediately.
 * The stream ends under the same conditions as `readLog`.
 */
export async function* readOutput(
  source: LogSource,
  { after, follow }: { readonly after: LogPosition | undefined; readonly follow: boolean },
  signal: AbortSignal,
): AsyncGenerator<OutputFrame> {
  const end = follow ? undefined : await findLogEnd(source.directory);
  if (end === undefined && !follow) return;
  for await (const batch of readLines(source, after, end, signal)) yield* toOutputFrames(batch);
}

/** Parses an RFC 3339 time or fractional Unix seconds as Unix nanoseconds. Returns `undefined` for invalid input. */
export function parseTimeNs(text: string): bigint | undefined {
  return parseUnixNanos(text) ?? parseTimestamp(text);
}
