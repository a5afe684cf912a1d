import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Static, TSchema } from 'typebox';
import { findViolation } from '../../model/index.ts';
import { type Retention, SegmentedFile } from '../audit/segments.ts';
import { type Coverage, coverageSchema, type HistoryKind, type HistoryRecord, recordSchema } from './schemas.ts';
import { lastTimeOf } from './timeline.ts';

export const MAX_AGE_MS = 30 * 24 * 3_600_000;

/** Each group has its own space, so that neither a container nor a worker can displace the deployments. */
export type Group = 'failures' | 'deployments' | 'nodes';
export const groupOfKind: Readonly<Record<HistoryKind, Group>> = {
  failure: 'failures',
  deployment: 'deployments',
  scaling: 'deployments',
  node: 'nodes',
  condition: 'nodes',
};

/** A segment is parsed in one turn of the event loop. */
const SEGMENT_BYTES = 256 * 1024;
const RETENTION: Readonly<Record<Group, Retention>> = {
  failures: { segmentBytes: SEGMENT_BYTES, segments: 128 },
  deployments: { segmentBytes: SEGMENT_BYTES, segments: 32 },
  nodes: { segmentBytes: SEGMENT_BYTES, segments: 16 },
};
export const groups = Object.keys(RETENTION) as readonly Group[];

const COVERAGE_FILE = 'coverage.json';
const NO_COVERAGE: Coverage = { Index: 0, Time: '', Gaps: [], Discarded: {} };

export interface ArchiveOptions {
  readonly directory: string;
  /** Replaces a file atomically and durably. */
  readonly replaceFile: (path: string, content: string) => Promise<void>;
  /** Overrides the space of each group. */
  readonly retention?: Retention;
}

/** The files of a manager's history. Calls that write must not overlap. */
export class HistoryArchive {
  readonly #options: ArchiveOptions;
  readonly #files: Readonly<Record<Group, SegmentedFile>>;
  #coverage = NO_COVERAGE;

  constructor(options: ArchiveOptions) {
    this.#options = options;
    const file = (group: Group) =>
      new SegmentedFile(join(options.directory, group), options.retention ?? RETENTION[group], {
        isDurable: true,
        beforeOverflow: (lines) => this.noteDiscarded(group, newestTime(lines)),
      });
    this.#files = { failures: file('failures'), deployments: file('deployments'), nodes: file('nodes') };
  }

  /** What the files are known to contain. */
  get coverage(): Coverage {
    return this.#coverage;
  }

  /** Reads the coverage. If that rejects, the archive claims to contain nothing. */
  async load(): Promise<void> {
    const path = join(this.#options.directory, COVERAGE_FILE);
    const text = await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
    });
    if (text === undefined) return;
    const coverage = parseLine(coverageSchema, text);
    if (coverage === undefined) throw new Error(`${path} is damaged`);
    this.#coverage = coverage;
  }

  /** Stores the coverage. The records that it claims must have been appended. */
  async save(changes: Partial<Coverage>): Promise<void> {
    const { directory, replaceFile } = this.#options;
    this.#coverage = { ...this.#coverage, ...changes };
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await replaceFile(join(directory, COVERAGE_FILE), JSON.stringify(this.#coverage));
  }

  /** Stores the fact that records of a group up to this time may be missing. */
  async noteDiscarded(group: Group, time: string): Promise<void> {
    const { Discarded } = this.#coverage;
    if (time > (Discarded[group] ?? '')) await this.save({ Discarded: { ...Discarded, [group]: time } });
  }

  /** Appends records of one group, in pieces that keep the segments near their size. */
  async append(group: Group, records: readonly HistoryRecord[]): Promise<void> {
    const { segmentBytes } = this.#options.retention ?? RETENTION[group];
    let lines: string[] = [];
    let size = 0;
    for (const record of records) {
      const line = JSON.stringify(record);
      lines.push(line);
      size += Buffer.byteLength(line);
      if (size < segmentBytes / 4) continue;
      await this.#files[group].append(lines);
      [lines, size] = [[], 0];
    }
    if (lines.length > 0) await this.#files[group].append(lines);
  }

  /** Deletes the oldest segments whose records all ended before `time`. */
  async expire(time: string): Promise<void> {
    for (const file of Object.values(this.#files)) await file.deleteWhile((lines) => newestTime(lines) < time);
  }

  /**
   * Yields the records of a group, one segment at a time and newest segment first.
   *
   * @param hint Text that the JSON of every requested record contains. Other lines are not parsed.
   */
  async *read(group: Group, hint = ''): AsyncGenerator<HistoryRecord[]> {
    for await (const lines of this.#files[group].read())
      yield parseRecords(lines.filter((line) => line.includes(hint)));
  }
}

/** Skips a line that is being written or that a crash has cut off. In both cases, the coverage does not claim it. */
function parseRecords(lines: readonly string[]): HistoryRecord[] {
  return lines.flatMap((line) => parseLine(recordSchema, line) ?? []);
}

function newestTime(lines: readonly string[]): string {
  return parseRecords(lines).map(lastTimeOf).sort().at(-1) ?? '';
}

/** Returns undefined unless the text is JSON that matches the schema. */
export function parseLine<Schema extends TSchema>(schema: Schema, text: string): Static<Schema> | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  return findViolation(schema, value) === undefined ? (value as Static<Schema>) : undefined;
}
