import { link, mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Cancel, type Clock, type Instant, messageOf, Semaphore, wallTime } from '../../base/index.ts';
import type { EngineLogger } from '../embedded/context.ts';
import { ignoreMissing } from '../embedded/host/path-exists.ts';
import type { TaskLog } from '../interface/task-logs.ts';

/** Bounds the index in memory. A small log counts as this fraction of the size limit. */
const MAX_LOGS = 5_000;
/** The age limit is checked at least this often, because the clock may be set. */
const MAX_CHECK_INTERVAL_MS = 3_600_000;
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
  readonly #loaded: Promise<void>;
  readonly #deletions = new Semaphore(1);
  #cancelCheck: Cancel | undefined;
  #isClosed = false;

  /** Reads the directory in the background. */
  constructor(options: LogArchiveOptions) {
    this.#options = options;
    this.#loaded = this.#load();
    this.#loaded.catch((cause: unknown) => options.log.error({ cause }, 'failed to read the logs of past tasks'));
  }

  get usage(): { readonly logs: number; readonly bytes: number } {
    const bytes = [...this.#entries.values()].reduce((total, entry) => total + entry.bytes, 0);
    return { logs: this.#entries.size, bytes };
  }

  /** Returns where the files of a container's log are, or will be once it is kept. */
  directoryOf(containerId: string): string {
    return join(this.#options.directory, containerId);
  }

  /** Rejects if the directory could not be read. */
  async list(): Promise<TaskLog[]> {
    await this.#loaded;
    return Array.from(this.#entries.values(), ({ log }) => log);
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

  /** Deletes logs for as long as `isNeeded` resolves to true, and returns the freed bytes. */
  async reclaim(isNeeded: () => Promise<boolean>): Promise<number> {
    await this.#loaded;
    let freedBytes = 0;
    await this.#deletions.run(async () => {
      for (
        let entry = this.#leastValuable();
        entry !== undefined && (await isNeeded());
        entry = this.#leastValuable()
      ) {
        await this.#delete(entry);
        freedBytes += entry.bytes;
      }
    });
    return freedBytes;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelCheck?.();
    await Promise.allSettled([this.#loaded]);
    await this.#deletions.run(async () => undefined);
  }

  async #load(): Promise<void> {
    const { directory, log } = this.#options;
    const entries: Entry[] = [];
    for (const name of (await ignoreMissing(readdir(directory))) ?? []) {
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
      await this.#loaded;
      // A removal is repeated after a failure.
      if (this.#entries.has(log.containerId)) return;
      const source = await prepare();
      const entry: Entry = { version: ENTRY_VERSION, log, bytes: await sizeOfFiles(source), keptAt: wallTime(clock) };
      await writeFile(join(source, ENTRY_FILE), JSON.stringify(entry), { mode: 0o600 });
      await mkdir(directory, { recursive: true, mode: 0o700 });
      await rename(source, this.directoryOf(log.containerId));
      this.#entries.set(log.containerId, entry);
    } catch (cause) {
      // Removing a container must work on a full disk. The next start deletes what cannot be deleted now.
      const fields = { service: log.serviceName, taskId: log.taskId, reason: messageOf(cause) };
      this.#options.log.warn(fields, 'failed to keep the log of a removed task');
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
        for (let entry = this.#nextExcess(); entry !== undefined; entry = this.#nextExcess()) await this.#delete(entry);
      });
    } catch (cause) {
      log.error({ cause }, 'failed to delete the log of a past task');
    }
    this.#cancelCheck?.();
    const [oldest] = this.#entries.values();
    if (oldest === undefined || this.#isClosed) return;
    const delayMs = Math.min(MAX_CHECK_INTERVAL_MS, oldest.keptAt + maxAgeMs - wallTime(clock));
    this.#cancelCheck = clock.after(Math.max(0, delayMs), () => void this.#enforceLimits());
  }

  /** Returns a log that must be deleted to stay within the limits, if there is one. */
  #nextExcess(): Entry | undefined {
    const { clock, maxAgeMs, maxBytes } = this.#options;
    const [oldest] = this.#entries.values();
    if (oldest !== undefined && (maxBytes === 0 || wallTime(clock) - oldest.keptAt >= maxAgeMs)) return oldest;
    const used = [...this.#entries.values()].reduce((total, entry) => total + this.#costOf(entry), 0);
    return used > maxBytes ? this.#leastValuable() : undefined;
  }

  /** Returns the oldest log of the service that uses the most space, so that one crash loop cannot displace other logs. */
  #leastValuable(): Entry | undefined {
    const services = new Map<string, { readonly oldest: Entry; cost: number }>();
    for (const entry of this.#entries.values()) {
      const service = services.get(entry.log.serviceName) ?? { oldest: entry, cost: 0 };
      service.cost += this.#costOf(entry);
      services.set(entry.log.serviceName, service);
    }
    return [...services.values()].sort((one, other) => other.cost - one.cost)[0]?.oldest;
  }

  #costOf({ bytes }: Entry): number {
    return Math.max(bytes, this.#options.maxBytes / MAX_LOGS);
  }

  async #delete({ log: { containerId } }: Entry): Promise<void> {
    this.#entries.delete(containerId);
    // Without this file, a partly deleted log is never loaded again.
    await rm(join(this.directoryOf(containerId), ENTRY_FILE), { force: true });
    await rm(this.directoryOf(containerId), { recursive: true, force: true });
  }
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
