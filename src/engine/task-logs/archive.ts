import { link, mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Cancel, type Clock, type Instant, messageOf, Semaphore, wallTime } from '../../base/index.ts';
import { ignoreMissing } from '../embedded/host/path-exists.ts';
import { systemErrorCode } from '../errors.ts';
import type { LogLoss, TaskLog } from '../interface/task-logs.ts';
import type { EngineLogger } from '../logger.ts';
import { leastValuable } from './fair-share.ts';
import { LostLogs } from './lost-logs.ts';

/** Bounds the index in memory. A small log counts as this fraction of the size limit. */
const MAX_LOGS = 5_000;
/** The age limit is checked at least this often, because the clock may be set. */
const MAX_CHECK_INTERVAL_MS = 3_600_000;
/** A failure is reported for this long, unless a later log is kept. A node may remove no other container for days. */
const FAILURE_REPORT_MS = 3_600_000;
const LOSSES_FILE = 'lost.json';
const ENTRY_FILE = 'task.json';
const ENTRY_VERSION = 1;

export interface LogArchiveOptions {
  /** Has one subdirectory for each log, named after its container. */
  readonly directory: string;
  /** 0 keeps no logs. */
  readonly maxBytes: number;
  /** Counts from the removal of the container. */
  readonly maxAgeMs: number;
  readonly clock: Clock;
  readonly log: EngineLogger;
}

interface Entry {
  readonly version: typeof ENTRY_VERSION;
  readonly log: TaskLog;
  readonly bytes: number;
  readonly keptAt: Instant;
}

/**
 * Stores the logs of removed task containers. Nothing is synced, because a removal must not wait for the disk. A host
 * crash can therefore lose the newest logs.
 */
export class LogArchive {
  readonly #options: LogArchiveOptions;
  /** By container ID, oldest first. */
  readonly #entries = new Map<string, Entry>();
  readonly #lost: LostLogs;
  readonly #deletions = new Semaphore(1);
  #loading: Promise<void> | undefined;
  #loadError: string | undefined;
  #failure: { readonly message: string; readonly at: Instant } | undefined;
  #cancelCheck: Cancel | undefined;
  #isClosed = false;

  /** Reads the directory in the background. */
  constructor(options: LogArchiveOptions) {
    this.#options = options;
    this.#lost = new LostLogs(join(options.directory, LOSSES_FILE));
    this.#loaded().catch((cause: unknown) => options.log.error({ cause }, 'failed to read the logs of past tasks'));
  }

  get usage(): { readonly logs: number; readonly bytes: number } {
    const bytes = [...this.#entries.values()].reduce((total, entry) => total + entry.bytes, 0);
    return { logs: this.#entries.size, bytes };
  }

  /** Why the node currently fails to keep logs, if it does. */
  get error(): string | undefined {
    const failure = this.#failure;
    const isRecent = failure !== undefined && wallTime(this.#options.clock) - failure.at < FAILURE_REPORT_MS;
    return this.#loadError ?? (isRecent ? failure.message : undefined);
  }

  /** Returns where the files of a container's log are, or will be once it is kept. */
  directoryOf(containerId: string): string {
    return join(this.#options.directory, containerId);
  }

  /** Rejects if the directory could not be read. */
  async list(): Promise<TaskLog[]> {
    await this.#loaded();
    return Array.from(this.#entries.values(), ({ log }) => log);
  }

  /** Returns the newest log of each replica that was lost before its age limit. Call `list` first. */
  listLost(): TaskLog[] {
    this.#expireLosses();
    return this.#lost.list();
  }

  /** Moves a log directory into the archive. A reader that has the directory open can continue. Never rejects. */
  move(log: TaskLog, source: string): Promise<void> {
    return this.#keep(log, async () => source);
  }

  /** Like `move`, but leaves the files in place too, as hard links. */
  link(log: TaskLog, source: string): Promise<void> {
    return this.create(log, async (directory) => {
      for (const name of await readdir(source)) await ignoreMissing(link(join(source, name), join(directory, name)));
    });
  }

  /** Keeps the files that `write` creates in an empty directory. Never rejects. */
  create(log: TaskLog, write: (directory: string) => Promise<void>): Promise<void> {
    return this.#keep(log, async () => {
      const directory = this.#stagingDirectory(log);
      await mkdir(directory, { recursive: true, mode: 0o700 });
      await write(directory);
      return directory;
    });
  }

  /**
   * Deletes logs because of disk pressure for as long as `isNeeded` resolves to true, and returns the freed bytes.
   *
   * @param sparedTasks The IDs of the tasks whose logs are kept.
   */
  async reclaim(isNeeded: () => Promise<boolean>, sparedTasks: ReadonlySet<string> = new Set()): Promise<number> {
    await this.#loaded();
    const next = () =>
      this.#leastValuable([...this.#entries.values()].filter(({ log }) => !sparedTasks.has(log.taskId)));
    let freedBytes = 0;
    await this.#deletions.run(async () => {
      for (let entry = next(); entry !== undefined && (await isNeeded()); entry = next()) {
        await this.#delete(entry, 'disk-pressure');
        freedBytes += entry.bytes;
      }
    });
    await this.#saveLosses();
    return freedBytes;
  }

  /** Deletes all logs, and the records of lost ones. */
  async clear(): Promise<void> {
    await this.#loaded();
    await this.#deletions.run(async () => {
      for (const entry of this.#entries.values()) await this.#delete(entry);
      this.#lost.expire(Number.POSITIVE_INFINITY);
      await this.#lost.save();
    });
  }

  /** Reports that a log was not kept. Without `log`, it is not even known which one. */
  reportFailure(cause: unknown, log?: TaskLog): void {
    const fields = { service: log?.serviceName, taskId: log?.taskId, reason: messageOf(cause) };
    this.#options.log.warn(fields, 'failed to keep the log of a removed task');
    const at = wallTime(this.#options.clock);
    this.#failure = { message: summarize(cause), at };
    if (log !== undefined) this.#lost.add(log, 'failure', at);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelCheck?.();
    await Promise.allSettled([this.#loading]);
    await this.#saveLosses();
  }

  /** Resolves once the directory has been read. After a failure, the next call tries again. */
  #loaded(): Promise<void> {
    this.#loading ??= this.#load().then(
      () => {
        this.#loadError = undefined;
      },
      (cause: unknown) => {
        this.#loading = undefined;
        this.#loadError = summarize(cause);
        throw cause;
      },
    );
    return this.#loading;
  }

  async #load(): Promise<void> {
    const { directory, log } = this.#options;
    const entries: Entry[] = [];
    await this.#lost.load();
    for (const file of (await ignoreMissing(readdir(directory, { withFileTypes: true }))) ?? []) {
      if (!file.isDirectory()) continue;
      const { name } = file;
      const entry = parseEntry(await ignoreMissing(readFile(join(directory, name, ENTRY_FILE), 'utf8')));
      if (entry?.log.containerId === name) entries.push(entry);
      else {
        log.warn({ directory: join(directory, name) }, 'deleting an incomplete log of a past task');
        await rm(join(directory, name), { recursive: true, force: true });
      }
    }
    for (const entry of entries.sort((one, other) => one.keptAt - other.keptAt))
      this.#entries.set(entry.log.containerId, entry);
    await this.#enforceLimits();
  }

  /** @param prepare Returns the directory with the log's files, which is then renamed. */
  async #keep(log: TaskLog, prepare: () => Promise<string>): Promise<void> {
    const { directory, maxBytes, clock } = this.#options;
    // Without a signature, no manager would accept the log.
    if (maxBytes === 0 || log.signature === undefined) return;
    try {
      await this.#loaded();
      // A removal is repeated after a failure.
      if (this.#entries.has(log.containerId)) return;
      const source = await prepare();
      const entry: Entry = { version: ENTRY_VERSION, log, bytes: await sizeOfFiles(source), keptAt: wallTime(clock) };
      await writeFile(join(source, ENTRY_FILE), JSON.stringify(entry), { mode: 0o600 });
      await mkdir(directory, { recursive: true, mode: 0o700 });
      await rename(source, this.directoryOf(log.containerId));
      this.#entries.set(log.containerId, entry);
      this.#failure = undefined;
    } catch (cause) {
      // Removing a container must work on a full disk. The next start deletes what cannot be deleted now.
      this.reportFailure(cause, log);
      await Promise.allSettled([rm(this.#stagingDirectory(log), { recursive: true, force: true })]);
    }
    await this.#enforceLimits();
  }

  #stagingDirectory({ containerId }: TaskLog): string {
    return `${this.directoryOf(containerId)}.new`;
  }

  /** Never rejects. */
  async #enforceLimits(): Promise<void> {
    const { clock, maxAgeMs, log } = this.#options;
    try {
      await this.#deletions.run(async () => {
        for (let entry = this.#nextExpired(); entry !== undefined; entry = this.#nextExpired())
          await this.#delete(entry);
        for (let entry = this.#nextExcess(); entry !== undefined; entry = this.#nextExcess())
          await this.#delete(entry, 'size-limit');
      });
    } catch (cause) {
      log.error({ cause }, 'failed to delete the log of a past task');
    }
    await this.#saveLosses();
    this.#cancelCheck?.();
    const [oldest] = this.#entries.values();
    if (oldest === undefined || this.#isClosed) return;
    const delayMs = Math.min(MAX_CHECK_INTERVAL_MS, oldest.keptAt + maxAgeMs - wallTime(clock));
    this.#cancelCheck = clock.after(Math.max(0, delayMs), () => void this.#enforceLimits());
  }

  /** Never rejects. Records that cannot be written stay in memory. */
  async #saveLosses(): Promise<void> {
    // A write would replace the records that have not been read.
    if (this.#loadError !== undefined) return;
    this.#expireLosses();
    await this.#deletions
      .run(() => this.#lost.save())
      .catch((cause: unknown) => this.#options.log.error({ cause }, 'failed to record which logs have been lost'));
  }

  #expireLosses(): void {
    this.#lost.expire(this.#expiredUntil());
  }

  /** Logs whose containers were removed at or before this time are not kept. */
  #expiredUntil(): Instant {
    const { clock, maxAgeMs, maxBytes } = this.#options;
    return maxBytes === 0 ? Number.POSITIVE_INFINITY : wallTime(clock) - maxAgeMs;
  }

  #nextExpired(): Entry | undefined {
    const [oldest] = this.#entries.values();
    return oldest !== undefined && oldest.keptAt <= this.#expiredUntil() ? oldest : undefined;
  }

  /** Returns a log that must be deleted to stay within the size limit, if there is one. */
  #nextExcess(): Entry | undefined {
    const used = [...this.#entries.values()].reduce((total, entry) => total + this.#costOf(entry), 0);
    return used > this.#options.maxBytes ? this.#leastValuable(this.#entries.values()) : undefined;
  }

  #leastValuable(entries: Iterable<Entry>): Entry | undefined {
    return leastValuable(entries, (entry) => this.#costOf(entry));
  }

  #costOf({ bytes }: Entry): number {
    return Math.max(bytes, this.#options.maxBytes / MAX_LOGS);
  }

  /** @param loss Set unless the log has reached its age limit. */
  async #delete({ log, keptAt }: Entry, loss?: LogLoss): Promise<void> {
    const { containerId } = log;
    this.#entries.delete(containerId);
    if (loss !== undefined) this.#lost.add(log, loss, keptAt);
    // Without this file, a partly deleted log is never loaded again.
    await rm(join(this.directoryOf(containerId), ENTRY_FILE), { force: true });
    await rm(this.directoryOf(containerId), { recursive: true, force: true });
  }
}

/** Leaves out the path of a system error. It differs for each log, and every change of the text is a Raft write. */
function summarize(cause: unknown): string {
  const message = messageOf(cause);
  return systemErrorCode(cause)?.startsWith('E') ? message.replace(/, \w+ '.*/s, '') : message;
}

/** Returns `undefined` for a file that a crash has left missing or incomplete. */
function parseEntry(text: string | undefined): Entry | undefined {
  try {
    const entry: Partial<Entry> | null = JSON.parse(text ?? 'null');
    const isComplete = entry?.version === ENTRY_VERSION && entry.log && Number.isFinite(entry.bytes);
    return isComplete && Number.isFinite(entry.keptAt) ? (entry as Entry) : undefined;
  } catch (cause) {
    if (cause instanceof SyntaxError) return undefined;
    throw cause;
  }
}

/** Counts each file once. The newest file of a log has two names. */
async function sizeOfFiles(directory: string): Promise<number> {
  const sizes = new Map<bigint, number>();
  for (const name of await readdir(directory)) {
    const file = await ignoreMissing(stat(join(directory, name), { bigint: true }));
    if (file !== undefined) sizes.set(file.ino, Number(file.size));
  }
  return [...sizes.values()].reduce((total, size) => total + size, 0);
}
