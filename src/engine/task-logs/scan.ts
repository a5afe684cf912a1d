/** The work of the `log-search` helper. */
import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import { text as readText } from 'node:stream/consumers';
import { lastItems, mergeSorted, messageOf } from '../../base/index.ts';
import { fixedTimestamp } from '../../model/index.ts';
import { framedRecords, logQuery, terminalRecords } from '../docker/log-stream.ts';
import { ignoreMissing } from '../embedded/host/path-exists.ts';
import { LineJoiner } from '../embedded/logs/join.ts';
import { GAP_NOTICE, type LogSource, readLog } from '../embedded/logs/reader.ts';
import type { ContainerLogBatch, ContainerLogOptions } from '../interface/container.ts';
import { type LogScan, MAX_TAIL_CHARACTERS, type ScanMessage, type ScannedLine } from '../interface/task-logs.ts';
import { FilteringSplitter, isInRange, type LineCriteria } from './line-filter.ts';

/** A search reads more at a time than `docker logs`, because it discards most of it. */
const MAX_CHUNK_BYTES = 512 * 1024;
/** The merge holds the parsed lines of one chunk for each log, so many logs share this size to fit in the helper's heap. */
const TOTAL_CHUNK_BYTES = 8 * 1024 ** 2;
const MIN_CHUNK_BYTES = 16 * 1024;
const NEWLINE = 0x0a;
const CARRIAGE_RETURN = 0x0d;

export type LogLocation =
  /** The log is in the first directory that exists. It may move from one to the next at any time. */
  | { readonly kind: 'files'; readonly directories: readonly string[] }
  | { readonly kind: 'docker'; readonly socket: string; readonly containerId: string; readonly hasTerminal: boolean }
  /** The container has the log driver `none`. */
  | { readonly kind: 'none' };

interface ScannedLog {
  readonly location: LogLocation;
  readonly createdAt: string;
  readonly isRunning: boolean;
  readonly since?: string | undefined;
}

export interface ScanJob extends Omit<LogScan, 'logs' | 'services'> {
  readonly logs: readonly ScannedLog[];
}

type Send = (messages: readonly ScanMessage[]) => void;

/** Sends the matching lines of a job's logs. A log that cannot be read is reported as a problem. */
export async function runScan(job: ScanJob, send: Send): Promise<void> {
  const sources = job.logs.map((log, index) => ({
    firstKey: log.createdAt,
    batches: matchingLines(job, log, index, send),
  }));
  if (job.follow) {
    const sendLog = async (batches: AsyncIterable<readonly ScannedLine[]>) => {
      for await (const lines of batches) send(lines);
    };
    await Promise.all(sources.map(({ batches }) => sendLog(batches)));
    return;
  }
  const merged = mergeSorted(sources, ([, time]) => time);
  if (job.tail === undefined) {
    for await (const lines of merged) send(lines);
    return;
  }
  const limits = { count: job.tail, maxSize: MAX_TAIL_CHARACTERS, sizeOf: ([, , , text]: ScannedLine) => text.length };
  const { items, isCut } = await lastItems(merged, limits);
  if (isCut) send([{ kind: 'problem', reason: `only its last ${items.length} lines fit in the limit for a tail` }]);
  send(items);
}

async function* matchingLines(job: ScanJob, log: ScannedLog, index: number, send: Send): AsyncGenerator<ScannedLine[]> {
  const pattern = job.pattern === undefined ? undefined : new RegExp(job.pattern, job.ignoreCase ? 'i' : '');
  const criteria = { since: log.since, until: job.until, pattern };
  const options: ContainerLogOptions = {
    stdout: true,
    stderr: true,
    follow: job.follow === true && log.isRunning,
    ...(log.since !== undefined && { since: log.since }),
    ...(job.until !== undefined && { until: job.until }),
  };
  // Without a filter, only the end of each log can be among the last lines.
  const tail = pattern === undefined && job.until === undefined ? job.tail : undefined;
  const report = (reason: string) => send([{ kind: 'problem', log: index, reason }]);
  const reading: Reading = {
    options: { ...options, ...(tail && { tail }) },
    criteria,
    chunkBytes: chunkBytesFor(job.logs.length),
    onCut: (oldestAt) => {
      const before = fixedTimestamp(oldestAt) ?? log.createdAt;
      if (before > (log.since ?? '')) send([{ kind: 'cut', log: index, before }]);
    },
  };
  const selectLines = (records: ContainerLogBatch): ScannedLine[] => {
    const lines: ScannedLine[] = [];
    for (const { at, stream, bytes } of records) {
      if (bytes === GAP_NOTICE) {
        report('a log file was deleted before it could be read');
        continue;
      }
      const [time, text] = [fixedTimestamp(at) ?? log.createdAt, textOf(bytes)];
      if (isInRange(criteria, time) && (pattern?.test(text) ?? true)) lines.push([index, time, stream, text]);
    }
    return lines;
  };
  try {
    for await (const records of readRecords(log.location, reading)) {
      const lines = selectLines(records);
      if (lines.length > 0) yield lines;
    }
  } catch (error) {
    report(messageOf(error));
  }
  if (job.follow && !log.isRunning) send([{ kind: 'complete', log: index }]);
}

function chunkBytesFor(logCount: number): number {
  return Math.max(MIN_CHUNK_BYTES, Math.min(MAX_CHUNK_BYTES, Math.floor(TOTAL_CHUNK_BYTES / logCount)));
}

/** Decodes a record without its line ending, which is CRLF for a container with a terminal. */
function textOf(bytes: Uint8Array): string {
  let { length } = bytes;
  if (bytes[length - 1] === NEWLINE) length--;
  if (bytes[length - 1] === CARRIAGE_RETURN) length--;
  return Buffer.from(bytes.buffer, bytes.byteOffset, length).toString();
}

interface Reading extends Required<Pick<LogSource, 'chunkBytes' | 'onCut'>> {
  readonly options: ContainerLogOptions;
  readonly criteria: LineCriteria;
}

function readRecords(location: LogLocation, reading: Reading): AsyncIterable<ContainerLogBatch> {
  if (location.kind === 'none') throw new Error('its log driver is none');
  return location.kind === 'files' ? readFiles(location.directories, reading) : readDocker(location, reading.options);
}

async function* readFiles(
  directories: readonly string[],
  { options, criteria, chunkBytes, onCut }: Reading,
): AsyncGenerator<ContainerLogBatch> {
  const hasFilter = (criteria.pattern ?? criteria.since ?? criteria.until) !== undefined;
  for (const path of directories) {
    const directory = await ignoreMissing(open(path, 'r'));
    if (directory === undefined) continue;
    const source: LogSource = {
      // This path stays valid if the directory moves to the archive.
      directory: `/proc/self/fd/${directory.fd}`,
      // The manager starts a new scan when a task ends.
      hasEnded: () => !options.follow,
      onEnd: () => () => undefined,
      onCut,
      // A follower would allocate a large buffer for every few lines.
      ...(!options.follow && { chunkBytes }),
      ...(hasFilter && { createSplitter: () => new FilteringSplitter(criteria) }),
    };
    try {
      return yield* readLog(source, options, new AbortController().signal);
    } finally {
      await directory.close();
    }
  }
  throw new Error('it was deleted during the search');
}

async function* readDocker(
  { socket, containerId, hasTerminal }: Extract<LogLocation, { kind: 'docker' }>,
  options: ContainerLogOptions,
): AsyncGenerator<ContainerLogBatch> {
  const path = `/containers/${containerId}/logs?${new URLSearchParams(logQuery(options))}`;
  const [response] = (await once(get({ socketPath: socket, path, agent: false }), 'response')) as [IncomingMessage];
  if (response.statusCode !== 200) throw new Error(`the Docker Engine has responded: ${await readText(response)}`);
  // Docker splits lines at 16 KiB, and a match can span the pieces.
  const joiner = new LineJoiner();
  for await (const records of (hasTerminal ? terminalRecords : framedRecords)(socket, response)) {
    yield records.flatMap(({ stream, at, bytes }) => {
      const isPartial = bytes.at(-1) !== NEWLINE;
      return joiner.push({ stream, at, isPartial, bytes: isPartial ? bytes : bytes.subarray(0, -1) }) ?? [];
    });
  }
  yield joiner.flush();
}
