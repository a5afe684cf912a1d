import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Static, TSchema } from 'typebox';
import { type Coverage, coverageSchema, type HistoryRecord, lastTimeOf, recordSchema } from '../contract/index.ts';
import { findViolation } from '../model/index.ts';
import { type Retention, SegmentedFile } from '../os/index.ts';
import { type Group, parseShareKey, protectedShares, shareKeyOf } from './shares.ts';

export const MAX_AGE_MS = 30 * 24 * 3_600_000;

/** A segment is parsed in one turn of the event loop. */
const SEGMENT_BYTES = 256 * 1024;
const RETENTION: Readonly<Record<Group, Retention>> = {
  failures: { segmentBytes: SEGMENT_BYTES, segments: 128 },
  deployments: { segmentBytes: SEGMENT_BYTES, segments: 32 },
  nodes: { segmentBytes: SEGMENT_BYTES, segments: 16 },
};
/** The shares are measured again when this fraction of a group's segments has been replaced. */
const MEASURE_AFTER_FRACTION = 1 / 4;
/** The losses of further shares are noted for their whole group. */
const MAX_DISCARDED_SHARES = 200;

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
  readonly #measured = new Map<Group, { readonly protectedKeys: ReadonlySet<string>; overflowsLeft: number }>();
  #coverage = NO_COVERAGE;
  /** The records that ended before this time have expired. */
  #expiredBefore = '';

  constructor(options: ArchiveOptions) {
    this.#options = options;
    const file = (group: Group) =>
      new SegmentedFile(join(options.directory, group), options.retention ?? RETENTION[group], {
        isDurable: true,
        beforeOverflow: (lines) => this.#selectSurvivors(group, lines),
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

  /** Stores the fact that the records of each share may be missing up to its time. */
  async noteDiscarded(losses: ReadonlyArray<readonly [shareKey: string, time: string]>): Promise<void> {
    if (losses.length === 0) return;
    const known = Object.entries(this.#coverage.Discarded);
    const times = new Map(known.filter(([, time]) => time >= this.#expiredBefore));
    for (const [shareKey, time] of losses) {
      const key = times.has(shareKey) || times.size < MAX_DISCARDED_SHARES ? shareKey : parseShareKey(shareKey).group;
      if (time > (times.get(key) ?? '')) times.set(key, time);
    }
    await this.save({ Discarded: Object.fromEntries(times) });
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
    this.#expiredBefore = time;
    for (const file of Object.values(this.#files)) await file.deleteWhile((lines) => newestTime(lines) < time);
  }

  /**
   * Yields the records of a group, one segment at a time and in no particular order.
   *
   * @param hint Text that the JSON of every requested record contains. Other lines are not parsed.
   */
  async *read(group: Group, hint = ''): AsyncGenerator<HistoryRecord[]> {
    for await (const lines of this.#files[group].readOldestFirst())
      yield parseRecords(lines.filter((line) => line.includes(hint)));
  }

  /** Returns the lines of an overflowing segment that must be kept, and notes the loss of the others. */
  async #selectSurvivors(group: Group, lines: readonly string[]): Promise<string[]> {
    const protectedKeys = await this.#protectedKeys(group);
    const current = parseRecords(lines).filter((record) => lastTimeOf(record) >= this.#expiredBefore);
    const isProtected = (record: HistoryRecord) => protectedKeys.has(shareKeyOf(record));
    const lost = current.filter((record) => !isProtected(record));
    await this.noteDiscarded(lost.map((record) => [shareKeyOf(record), lastTimeOf(record)]));
    return current.filter(isProtected).map((record) => JSON.stringify(record));
  }

  /** Measuring reads the whole group, so one result serves several overflows. */
  async #protectedKeys(group: Group): Promise<ReadonlySet<string>> {
    let measured = this.#measured.get(group);
    if (measured === undefined || measured.overflowsLeft <= 0) {
      const sizes = new Map<string, number>();
      for await (const records of this.read(group))
        for (const record of records) {
          const key = shareKeyOf(record);
          sizes.set(key, (sizes.get(key) ?? 0) + Buffer.byteLength(JSON.stringify(record)));
        }
      const { segments } = this.#options.retention ?? RETENTION[group];
      measured = { protectedKeys: protectedShares(sizes), overflowsLeft: segments * MEASURE_AFTER_FRACTION };
      this.#measured.set(group, measured);
    }
    measured.overflowsLeft--;
    return measured.protectedKeys;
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
