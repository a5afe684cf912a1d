import { join } from 'node:path';
import { type Cancel, compareText, messageOf, type Timers } from '../base/index.ts';
import type { AuditRecord } from '../contract/index.ts';
import { type Retention, SegmentedFile } from '../os/index.ts';

/** Successful and other requests each have this much space, so that denied requests cannot displace changes. */
const RETENTION: Retention = { segmentBytes: 512 * 1024, segments: 64 };
/** The repetitions of an aggregated request are recorded once per window. */
export const WINDOW_MS = 60_000;
/** The number of different aggregated requests per window. Any further ones are counted together. */
export const MAX_GROUPS = 20;
/** How long a file stays open for further records. It is short, because an administrator may move the file. */
export const OPEN_MS = 1_000;
/** The number of records that can wait for a stalled disk. */
const MAX_QUEUED = 10_000;

export interface AuditLogOptions {
  readonly directory: string;
  readonly clock: Timers;
  readonly log: Record<'info' | 'warn', (fields: Readonly<Record<string, unknown>>, event: string) => void>;
  readonly retention?: Retention;
}

/** This node's audit records. A disk failure is logged and fails no request, so that it cannot lock anyone out. */
export class AuditLog {
  readonly #options: AuditLogOptions;
  readonly #files: Readonly<Record<'succeeded' | 'failed', SegmentedFile>>;
  /** The groups of the current window, with their repetitions that have not been written yet. */
  readonly #groups = new Map<string, AuditRecord | undefined>();
  readonly #queue: AuditRecord[] = [];
  #written: Promise<void> = Promise.resolve();
  #cancelWindow: Cancel | undefined;
  #cancelClose: Cancel | undefined;

  constructor(options: AuditLogOptions) {
    const file = (name: string) =>
      new SegmentedFile(join(options.directory, name), options.retention ?? RETENTION, { staysOpen: true });
    this.#options = options;
    this.#files = { succeeded: file('succeeded'), failed: file('failed') };
  }

  /** Writes a record to the daemon's log, and starts writing it to disk. */
  record(record: AuditRecord): void {
    const { log } = this.#options;
    log.info({ audit: record }, 'audit');
    if (this.#queue.length >= MAX_QUEUED) log.warn({}, 'an audit record was not stored, because the disk is too slow');
    else if (this.#queue.push(record) === 1) this.#written = this.#written.then(() => this.#write());
  }

  /** Records the first request of its kind in a window immediately, and counts the others. */
  aggregate(record: AuditRecord): void {
    const { Time, User, Via, Address, Action, Result, Status } = record;
    this.#cancelWindow ??= this.#options.clock.after(WINDOW_MS, () => this.#endWindow());
    const key = JSON.stringify([User, Via, Address, Action, Status]);
    if (this.#groups.has(key)) this.#count(key, record);
    // Only an authorized caller can succeed, and a flood must not hide who that was.
    else if (this.#groups.size < MAX_GROUPS || Result === 'success') {
      this.#groups.set(key, undefined);
      this.record(record);
    } else this.#count(`${Via} ${Result}`, { Time, Via, Action: 'various', Request: '*', Result, Status });
  }

  /** Returns the newest `limit` matching records, oldest first. They include the counts of the current window. */
  async query(matches: (record: AuditRecord) => boolean, limit: number): Promise<AuditRecord[]> {
    const counted = [...this.#groups.values()].filter((record) => record !== undefined).filter(matches);
    await this.#written;
    const stored = Object.values(this.#files).map(async (file) => {
      let found: AuditRecord[] = [];
      for await (const lines of file.read()) {
        found = [...lines.flatMap(parseLine).filter(matches), ...found];
        if (found.length >= limit) break;
      }
      return found;
    });
    return newest([...(await Promise.all(stored)).flat(), ...counted], limit);
  }

  /** Writes all pending records and counts. */
  async close(): Promise<void> {
    this.#endWindow();
    this.#closeFiles();
    await this.#written;
  }

  /** Closes the files after the pending writes. */
  #closeFiles(): void {
    this.#written = this.#written.then(async () => {
      this.#cancelClose?.();
      this.#cancelClose = undefined;
      for (const file of Object.values(this.#files))
        await file.close().catch((error: unknown) => {
          this.#options.log.warn({ error: messageOf(error) }, 'failed to close a file of audit records');
        });
    });
  }

  #count(key: string, record: AuditRecord): void {
    this.#groups.set(key, { ...record, Count: (this.#groups.get(key)?.Count ?? 0) + 1 });
  }

  #endWindow(): void {
    this.#cancelWindow?.();
    this.#cancelWindow = undefined;
    for (const record of this.#groups.values()) if (record !== undefined) this.record(record);
    this.#groups.clear();
  }

  async #write(): Promise<void> {
    const { succeeded, failed } = this.#files;
    this.#cancelClose ??= this.#options.clock.after(OPEN_MS, () => this.#closeFiles());
    for (const [file, records] of Map.groupBy(this.#queue.splice(0), ({ Result }) =>
      Result === 'success' || Result === 'started' ? succeeded : failed,
    )) {
      try {
        await file.append(records.map((record) => JSON.stringify(record)));
      } catch (error) {
        this.#options.log.warn({ records: records.length, error: messageOf(error) }, 'failed to store audit records');
      }
    }
  }
}

/** Returns the last `limit` records by time, oldest first. */
export function newest(records: readonly AuditRecord[], limit: number): AuditRecord[] {
  return records.toSorted((a, b) => compareText(a.Time, b.Time)).slice(-limit);
}

function parseLine(line: string): AuditRecord[] {
  try {
    return [JSON.parse(line)];
  } catch {
    return []; // The line is being written, or a crash has cut it off.
  }
}
