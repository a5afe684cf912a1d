import { existsSync, type FSWatcher, type WatchEventType, watch } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import {
  compareTimestamps,
  parseTimestamp,
  parseUnixNanos,
  type Timestamp,
  timestampFromNanos,
} from '../../../model/index.ts';
import { systemErrorCode } from '../../errors.ts';
import type { ContainerLogBatch, ContainerLogOptions, ContainerLogRecord } from '../../interface/container.ts';
import type { OutputFrame } from '../../interface/exec.ts';
import { embeddedError } from '../errors.ts';
import {
  findLogEnd,
  gapMarkerPath,
  hasGapBetween,
  isSameFile,
  type LogFile,
  type LogPosition,
  listLogFiles,
  openIfExists,
} from './files.ts';
import { LineJoiner, toOutputFrames } from './join.ts';
import { LineSplitter, type LogLine } from './line.ts';

const CHUNK_BYTES = 65_536;
/** A follower usually finds only a few new lines, so its first read uses a buffer from the pool of Node.js. */
const FIRST_CHUNK_BYTES = 2048;
/** The end of the year 9999. Timestamps with longer years would not compare correctly. */
const MAX_TIME_NS = 253_402_300_799_999_999_999n;
/** Initial size of the backward search for the tail. The window quadruples until enough lines are found. */
const TAIL_WINDOW_BYTES = 262_144;

/** Stands for lines that were deleted before the reader got to them. */
const GAP = Symbol('gap');
/** Precedes the lines of a log whose oldest files have been deleted. */
const CUT = Symbol('cut');
/** The content of the record that takes the place of such lines. Its identity distinguishes it from a container's output. */
export const GAP_NOTICE: Uint8Array = Buffer.from(
  'ruche: log lines were skipped here, because their file was deleted before it could be read\n',
);

export interface LogSource {
  readonly directory: string;
  /** Reports whether the log is complete. Readers call this before their final read of the files. */
  hasEnded(): boolean;
  /** Calls `wake` once when `hasEnded` may have changed. Returns a function that unsubscribes. */
  onEnd(wake: () => void): () => void;
  /** Returns the number of the newest file, even if it has been deleted. A follower needs it to notice a removal. */
  readonly newestSequence?: () => number;
  /** The size of each read. A search uses larger ones than the default. */
  readonly chunkBytes?: number;
  /** Creates the parser of each file. A search uses one that skips lines. */
  readonly createSplitter?: () => Pick<LineSplitter, 'push'>;
  /** Called with the time of the oldest line, if a read starts there and rotation has deleted earlier lines. */
  readonly onCut?: (oldestAt: Timestamp) => void;
}

function parseTimeOption(name: string, text: string | undefined): Timestamp | undefined {
  if (text === undefined || text === '' || text === '0') return undefined;
  const ns = parseTimeNs(text);
  if (ns === undefined) throw embeddedError('container-log-option-invalid', { name, value: text });
  return timestampFromNanos(ns < 0n ? 0n : ns > MAX_TIME_NS ? MAX_TIME_NS : ns);
}

/** Reads the lines of a file from `offset` to its current end or to `limit`, whichever comes first. */
async function* readFrom(
  { file, offset, chunkBytes, splitter }: FileCursor,
  limit = Number.POSITIVE_INFINITY,
): AsyncGenerator<readonly LogLine[]> {
  for (let size = FIRST_CHUNK_BYTES; ; size = chunkBytes) {
    const buffer = Buffer.allocUnsafe(size);
    const { bytesRead } = await file.read(buffer, 0, Math.min(size, limit - offset.at), offset.at);
    offset.at += bytesRead;
    if (bytesRead > 0) yield splitter.push(buffer.subarray(0, bytesRead));
    if (bytesRead < size) return;
  }
}

/** Yields the lines that are appended to the open file, until the directory must be listed again. */
async function* followFile(cursor: FileCursor, notifier: ChangeNotifier): AsyncGenerator<readonly LogLine[]> {
  while ((await notifier.wait()) === 'written') {
    const before = cursor.offset.at;
    yield* readFrom(cursor);
    // The write may have gone to a new file, if the notification of its creation was lost.
    if (cursor.offset.at === before) return;
  }
}

/** Waits until the directory must be listed again. Meanwhile, it yields the new lines of the open file, if there is one. */
async function* awaitChange(
  cursor: FileCursor | undefined,
  notifier: ChangeNotifier | undefined,
): AsyncGenerator<readonly LogLine[]> {
  if (cursor !== undefined && notifier !== undefined) yield* followFile(cursor, notifier);
  else await notifier?.wait();
}

/** Yields the log's lines up to `end`, in one batch per read. Without `end`, follows the log until the source ends. */
async function* readLines(
  source: LogSource,
  start: LogPosition | undefined,
  end: LogPosition | undefined,
  signal: AbortSignal,
): AsyncGenerator<readonly LogLine[] | typeof GAP | typeof CUT> {
  const notifier = end === undefined ? new ChangeNotifier(source, signal) : undefined;
  let cursor: FileCursor | undefined;
  try {
    while (!signal.aborted) {
      // Check before reading, so that everything written before the source ended is included.
      const isLast = end !== undefined || source.hasEnded();
      notifier?.reset();
      const files = await listLogFiles(source.directory);
      if (cursor !== undefined && end !== undefined && isSameFile(cursor, end))
        return yield* readFrom(cursor, end.offset);
      // A file is complete once its successor exists. If the listing shows one, this reads the whole file.
      if (cursor !== undefined) yield* readFrom(cursor);
      const next = fileToOpen(files, cursor, start);
      if (next === undefined && isLast) {
        if (files.length === 0 && hadUnreadFiles(source, cursor, end)) yield GAP;
        return;
      }
      if (next === undefined) {
        yield* awaitChange(cursor, notifier);
        continue;
      }
      if (isPastEnd(next, end)) return yield GAP;
      const opened = await openCursor(source, next, start);
      // The file was rotated after the listing, so list again.
      if (opened === undefined) continue;
      const previous = cursor;
      cursor = opened;
      await previous?.file.close();
      const marker = markerBefore(next, previous, start);
      if (marker !== undefined) yield marker;
    }
  } finally {
    notifier?.close();
    await cursor?.file.close();
  }
}

/** Reports whether a removed container had files that are newer than the last one that was read. */
function hadUnreadFiles(source: LogSource, lastRead: LogFile | undefined, end: LogPosition | undefined): boolean {
  const newest = end?.sequence ?? source.newestSequence?.() ?? 0;
  return newest > (lastRead?.sequence ?? 0);
}

/** Returns the marker that precedes the lines of a file, if lines are missing before it. */
function markerBefore(file: LogFile, previous: LogFile | undefined, start: LogPosition | undefined) {
  if (previous !== undefined) return isSuccessor(previous, file) ? undefined : GAP;
  if (start !== undefined) return isSameFile(file, start) ? undefined : GAP;
  return file.sequence > 1 ? CUT : undefined;
}

/** Returns false if a file between the two has expired, or if the monitor replaced one before it could be preserved. */
function isSuccessor(older: LogFile, newer: LogFile): boolean {
  // The older file was never linked, so the rotator has recorded as a gap what this reader did get.
  if (newer.sequence === older.sequence) return true;
  return newer.sequence === older.sequence + 1 && !hasGapBetween(older, newer) && !existsSync(gapMarkerPath(newer));
}

/** The read state of an open log file. */
interface FileCursor extends LogFile {
  readonly file: FileHandle;
  readonly offset: { at: number };
  readonly chunkBytes: number;
  readonly splitter: Pick<LineSplitter, 'push'>;
}

async function openCursor(
  { chunkBytes = CHUNK_BYTES, createSplitter }: LogSource,
  logFile: LogFile,
  start: LogPosition | undefined,
): Promise<FileCursor | undefined> {
  const file = await openIfExists(logFile);
  if (file === undefined) return undefined;
  const offset = { at: start !== undefined && isSameFile(logFile, start) ? start.offset : 0 };
  return { ...logFile, file, offset, chunkBytes, splitter: createSplitter?.() ?? new LineSplitter() };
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

function watchIfExists(directory: string, onChange: (event: WatchEventType) => void): FSWatcher | undefined {
  try {
    return watch(directory, onChange);
  } catch (cause) {
    if (systemErrorCode(cause) === 'ENOENT') return undefined;
    throw cause;
  }
}

/** `written` means that files were only written to. `other` includes rotations and the end of the container. */
type Change = 'written' | 'other';

/** Wakes a follower when the log directory changes or the container exits. */
export class ChangeNotifier {
  readonly #cleanups: Array<() => void> = [];
  #change: Change | undefined;
  #wake: (() => void) | undefined;

  constructor(source: LogSource, signal: AbortSignal) {
    const notify = (): void => this.#notify('other');
    const watcher = watchIfExists(source.directory, (event) => this.#notify(event === 'change' ? 'written' : 'other'));
    // The directory is deleted with the container. The follower then sees that the source has ended.
    watcher?.on('error', notify);
    signal.addEventListener('abort', notify);
    this.#cleanups.push(
      () => watcher?.close(),
      source.onEnd(notify),
      () => signal.removeEventListener('abort', notify),
    );
  }

  #notify(change: Change): void {
    if (this.#change !== 'other') this.#change = change;
    this.#wake?.();
  }

  reset(): void {
    this.#change = undefined;
  }

  /** Returns what has changed since the last `reset` or `wait`, as soon as there is a change. */
  async wait(): Promise<Change> {
    while (this.#change === undefined)
      await new Promise<void>((wake) => {
        this.#wake = wake;
      });
    const change = this.#change;
    this.reset();
    return change;
  }

  close(): void {
    for (const cleanup of this.#cleanups) cleanup();
  }
}

type LineFilter = (line: Pick<LogLine, 'stream' | 'at'>) => boolean;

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
 * ends at the current end of the log. It also ends when `signal` aborts. If files are deleted before they are read, a
 * notice on stderr takes their place. It is on stdout if only that stream was requested.
 */
export async function* readLog(
  source: LogSource,
  options: ContainerLogOptions,
  signal: AbortSignal,
): AsyncGenerator<ContainerLogBatch> {
  const selector = new RecordSelector(options, source);
  const { follow, tail = -1 } = options;
  if (tail === 0 && !follow) return;
  const start = tail < 0 ? undefined : await findTail(source.directory, tail, selector.matches);
  // Fix the end position now, or a container that writes faster than this reads would keep the stream open forever.
  const end = follow ? undefined : await findLogEnd(source.directory);
  if (end === undefined && !follow) return;
  for await (const lines of readLines(source, start, end, signal)) {
    if (lines === CUT) selector.pushCut();
    else if (lines === GAP) yield* selector.pushGap();
    else yield* selector.pushLines(lines);
    if (selector.isTailComplete) return;
    if (selector.hasPassedUntil) break;
  }
  yield* selector.finish();
}

/** Turns the lines of a log into the records that a request asks for. It yields no empty batch. */
class RecordSelector {
  /** True once a follower has seen a line that is later than `until`. */
  hasPassedUntil = false;
  readonly #options: ContainerLogOptions;
  readonly #source: Pick<LogSource, 'onCut'>;
  readonly #since: Timestamp | undefined;
  readonly #until: Timestamp | undefined;
  readonly #joiner = new LineJoiner();
  /** Records are counted, so that lines written during the read do not extend the requested tail. */
  #remaining: number;
  /** A gap or a cut is reported with the time of the line that follows it. */
  #isAfterGap = false;
  #isAfterCut = false;
  #lastAt = timestampFromNanos(0n);

  constructor(options: ContainerLogOptions, source: Pick<LogSource, 'onCut'>) {
    const { follow, tail = -1 } = options;
    this.#options = options;
    this.#source = source;
    this.#since = parseTimeOption('since', options.since);
    this.#until = parseTimeOption('until', options.until);
    this.#remaining = follow || tail < 0 ? Number.POSITIVE_INFINITY : tail;
  }

  readonly matches: LineFilter = ({ stream, at }) =>
    this.#options[stream] && !this.#isBeforeSince(at) && !this.#isAfterUntil(at);

  get isTailComplete(): boolean {
    return this.#remaining === 0;
  }

  pushCut(): void {
    this.#isAfterCut = true;
  }

  *pushGap(): Generator<ContainerLogBatch> {
    // A gap after `until` hides nothing that was requested.
    this.#isAfterGap = !this.#isAfterUntil(this.#lastAt);
    yield* this.#flush();
  }

  *pushLines(lines: readonly LogLine[]): Generator<ContainerLogBatch> {
    const [first] = lines;
    if (first === undefined) return;
    if (this.#isAfterCut) this.#source.onCut?.(first.at);
    if (this.#isAfterGap && !this.#isBeforeSince(first.at)) yield [this.#gapNotice(first.at)];
    this.#isAfterCut = false;
    this.#isAfterGap = false;
    const batch = this.#select(lines);
    if (batch.length > 0) yield batch;
  }

  *finish(): Generator<ContainerLogBatch> {
    yield* this.#flush();
    if (this.#isAfterGap) yield [this.#gapNotice(this.#lastAt)];
  }

  #select(lines: readonly LogLine[]): ContainerLogRecord[] {
    const batch: ContainerLogRecord[] = [];
    for (const line of lines) {
      this.#lastAt = line.at;
      if (this.#options.follow && this.#isAfterUntil(line.at)) this.hasPassedUntil = true;
      if (this.hasPassedUntil || this.isTailComplete) break;
      const record = this.#joiner.push(line);
      if (record === undefined || !this.matches(record)) continue;
      batch.push(record);
      if (!line.isPartial) this.#remaining--;
    }
    return batch;
  }

  /** Yields the lines that have no end. */
  *#flush(): Generator<ContainerLogBatch> {
    const unterminated = this.#joiner.flush().filter(this.matches);
    if (unterminated.length > 0) yield unterminated;
  }

  #gapNotice(at: Timestamp): ContainerLogRecord {
    return { stream: this.#options.stderr ? 'stderr' : 'stdout', at, bytes: GAP_NOTICE };
  }

  #isBeforeSince(at: Timestamp): boolean {
    return this.#since !== undefined && compareTimestamps(at, this.#since) < 0;
  }

  #isAfterUntil(at: Timestamp): boolean {
    return this.#until !== undefined && compareTimestamps(at, this.#until) > 0;
  }
}

/**
 * Yields the raw output from the beginning to `end`. Without `end`, follows the log until the source ends. Partial lines
 * such as prompts are yielded immediately.
 *
 * @throws {RucheError} `container-output-incomplete` if a file is deleted before it is read.
 */
export async function* readOutput(
  source: LogSource,
  end: LogPosition | undefined,
  signal: AbortSignal,
): AsyncGenerator<OutputFrame> {
  for await (const lines of readLines(source, undefined, end, signal)) {
    if (lines === GAP)
      throw embeddedError('container-output-incomplete', { reason: 'a log file was deleted before it could be read' });
    if (lines !== CUT) yield* toOutputFrames(lines);
  }
}

/** Parses an RFC 3339 time or fractional Unix seconds as Unix nanoseconds. Returns `undefined` for invalid input. */
export function parseTimeNs(text: string): bigint | undefined {
  return parseUnixNanos(text) ?? parseTimestamp(text);
}

function fileToOpen(files: readonly LogFile[], cursor: FileCursor | undefined, start: LogPosition | undefined) {
  return cursor === undefined ? firstFile(files, start) : nextFile(files, cursor);
}

/** Whether the file that contains `end` was deleted, so that `next` and all remaining files are newer. */
function isPastEnd(next: LogFile, end: LogPosition | undefined): boolean {
  return end !== undefined && next.sequence >= end.sequence && !isSameFile(next, end);
}
