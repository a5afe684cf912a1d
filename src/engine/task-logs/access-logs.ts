import { appendFile, chmod, mkdir, readdir, rename, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  assert,
  type Cancel,
  type Clock,
  type Instant,
  type Log,
  messageOf,
  Semaphore,
  wallTime,
} from '../../base/index.ts';
import { ignoreMissing } from '../embedded/host/path-exists.ts';
import { listNumberedFiles } from '../embedded/logs/files.ts';
import { accessLogId, isAccessLogId, stackOfAccessLog } from '../interface/access-log-id.ts';
import { largestGroup } from './fair-share.ts';

const FLUSH_DELAY_MS = 250;
const SWEEP_INTERVAL_MS = 3_600_000;
/** Lines are dropped while this much waits for the disk. */
const MAX_PENDING_BYTES = 16 * 1024 ** 2;
/** Files are deleted as a whole, so each covers only these shares of the limits. */
const FILE_SHARE_OF_BYTES = 1 / 64;
const FILE_SHARE_OF_AGE = 1 / 7;

export const GAP_TEXT = 'ruche: this node could not log all requests, so lines may be missing here';

export interface AccessLogsOptions {
  readonly directory: string;
  /** The limit for all logs together. With 0, none is kept. */
  readonly maxBytes: number;
  readonly maxAgeMs: number;
  readonly clock: Clock;
  readonly log: Pick<Log, 'warn'>;
}

interface StoredFile {
  readonly id: string;
  readonly sequence: number;
  bytes: number;
  writtenAt: Instant;
}

interface Writer {
  readonly id: string;
  lastTime: string;
  /** The number of the node's gaps at the time of the last line. */
  gaps: number;
}

/**
 * The requests that this node's proxy has served, in one log for each service. The files have the embedded engine's format, so they
 * are searched and followed like those of a task.
 */
export class AccessLogs {
  readonly #options: AccessLogsOptions;
  /** Held during each change of the files. */
  readonly #access = new Semaphore(1);
  readonly #writers = new Map<string, Writer>();
  /** The files of each log, oldest first. */
  readonly #files = new Map<string, StoredFile[]>();
  #pending = new Map<string, string>();
  #pendingBytes = 0;
  #gaps = 0;
  #needsSweep = true;
  #cancelFlush: Cancel | undefined;
  #cancelSweep: Cancel | undefined;
  #error: string | undefined;

  constructor(options: AccessLogsOptions) {
    this.#options = options;
    this.#sweepAfter(0);
  }

  /** Why the latest lines could not be stored, if so. */
  get error(): string | undefined {
    return this.#error;
  }

  /**
   * Adds a line, which is written in the background.
   *
   * @param time In UTC with nine fractional digits.
   * @param text Only printable ASCII.
   */
  append(serviceId: string, stack: string, time: string, text: string): void {
    if (this.#options.maxBytes === 0) return;
    if (this.#pendingBytes > MAX_PENDING_BYTES) {
      this.markGap();
      return;
    }
    const key = `${serviceId} ${stack}`;
    const writer = this.#writers.get(key) ?? { id: accessLogId(serviceId, stack), lastTime: '', gaps: 0 };
    this.#writers.set(key, writer);
    // Readers rely on the order of the times, but the proxy's threads log slightly out of order.
    if (time > writer.lastTime) writer.lastTime = time;
    const stamp = `${writer.lastTime.slice(0, -1)}+00:00`;
    const notice = writer.gaps < this.#gaps ? `${stamp} stderr F ${GAP_TEXT}\n` : '';
    writer.gaps = this.#gaps;
    const lines = `${notice}${stamp} stdout F ${text}\n`;
    this.#pending.set(writer.id, (this.#pending.get(writer.id) ?? '') + lines);
    this.#pendingBytes += lines.length;
    this.#cancelFlush ??= this.#options.clock.after(FLUSH_DELAY_MS, () => void this.flush());
  }

  /** Records that lines of unknown services are lost. Each log says so before its next line. */
  markGap(): void {
    this.#gaps++;
  }

  /** Returns the directory of a log for a search. It is created if necessary, so that the search can wait for the first line. */
  async open(id: string): Promise<string> {
    assert(isAccessLogId(id), 'the ID of an access log is a hash');
    if (this.#options.maxBytes === 0) throw new Error('it keeps no access logs, because its logRetentionBytes is 0');
    await this.flush();
    const directory = join(this.#options.directory, id);
    await mkdir(directory, { recursive: true, mode: 0o700 });
    // This keeps a sweep from removing it.
    const now = new Date(wallTime(this.#options.clock));
    await utimes(directory, now, now);
    return directory;
  }

  /** Writes the pending lines, and applies the limits. Never rejects. */
  flush(): Promise<void> {
    return this.#access.run(async () => {
      const pending = this.#takePending();
      try {
        if (this.#needsSweep) await this.#sweep();
        for (const [id, lines] of pending) await this.#write(id, lines);
        await this.#limitSize();
        if (pending.size > 0) this.#error = undefined;
      } catch (error) {
        if (this.#error === undefined)
          this.#options.log.warn({ reason: messageOf(error) }, 'failed to store access logs');
        this.#error = messageOf(error);
        this.#needsSweep = true;
        this.markGap();
      }
    });
  }

  /** Deletes all logs. */
  clear(): Promise<void> {
    return this.#access.run(async () => {
      this.#takePending();
      this.#needsSweep = true;
      await rm(this.#options.directory, { recursive: true, force: true });
    });
  }

  close(): Promise<void> {
    this.#cancelSweep?.();
    return this.flush();
  }

  #takePending(): ReadonlyMap<string, string> {
    const pending = this.#pending;
    this.#cancelFlush?.();
    this.#cancelFlush = undefined;
    this.#pending = new Map();
    this.#pendingBytes = 0;
    return pending;
  }

  #sweepAfter(delayMs: number): void {
    this.#cancelSweep = this.#options.clock.after(delayMs, () => {
      this.#needsSweep = true;
      this.#sweepAfter(SWEEP_INTERVAL_MS);
      void this.flush();
    });
  }

  /** Reads the sizes of the files, and deletes what is too old. */
  async #sweep(): Promise<void> {
    const { directory, clock, maxAgeMs } = this.#options;
    const oldestKept = wallTime(clock) - maxAgeMs;
    this.#needsSweep = false;
    this.#files.clear();
    for (const id of ((await ignoreMissing(readdir(directory))) ?? []).filter(isAccessLogId)) {
      const path = join(directory, id);
      const files: StoredFile[] = [];
      for (const file of await listNumberedFiles(path)) {
        const { size, mtimeMs } = await stat(file.path);
        files.push({ id, sequence: file.sequence, bytes: size, writtenAt: mtimeMs });
      }
      const expired = files.filter(({ writtenAt }) => writtenAt < oldestKept);
      if (expired.length === files.length && (await stat(path)).mtimeMs < oldestKept) {
        await rm(path, { recursive: true });
        continue;
      }
      this.#files.set(id, files);
      for (const file of expired) if (file.bytes > 0) await this.#delete(file);
    }
    for (const [key, { id, lastTime }] of this.#writers)
      if (!this.#files.has(id) && Date.parse(lastTime) < oldestKept) this.#writers.delete(key);
  }

  async #write(id: string, lines: string): Promise<void> {
    const { clock, maxBytes, maxAgeMs } = this.#options;
    const now = wallTime(clock);
    const periodOf = (at: Instant) => Math.floor(at / (maxAgeMs * FILE_SHARE_OF_AGE));
    const isComplete = ({ bytes, writtenAt }: StoredFile) =>
      bytes >= maxBytes * FILE_SHARE_OF_BYTES || (bytes > 0 && periodOf(writtenAt) !== periodOf(now));
    const newest = this.#files.get(id)?.at(-1);
    const file = newest === undefined || isComplete(newest) ? await this.#startFile(id) : newest;
    await appendFile(this.#pathOf(file), lines, { encoding: 'latin1', mode: 0o600 });
    file.bytes += lines.length;
    file.writtenAt = now;
  }

  async #startFile(id: string): Promise<StoredFile> {
    const directory = join(this.#options.directory, id);
    const files = this.#files.get(id) ?? [];
    const previous = files.at(-1);
    const file = { id, sequence: (previous?.sequence ?? 0) + 1, bytes: 0, writtenAt: wallTime(this.#options.clock) };
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await writeFile(join(directory, 'next'), '', { mode: 0o600 });
    // A reader assumes a gap unless a file has changed since its successor was created. See `hasGapBetween`.
    if (previous !== undefined) await chmod(this.#pathOf(previous), 0o600);
    await rename(join(directory, 'next'), this.#pathOf(file));
    this.#files.set(id, [...files, file]);
    return file;
  }

  /** Takes files from the largest log of the largest stack, so that a flood of requests displaces no smaller log. */
  async #limitSize(): Promise<void> {
    const sizeOf = ({ bytes }: StoredFile) => bytes;
    for (;;) {
      const files = [...this.#files.values()].flat();
      if (files.reduce((total, { bytes }) => total + bytes, 0) <= this.#options.maxBytes) return;
      const ofStack = largestGroup(files, ({ id }) => stackOfAccessLog(id), sizeOf);
      const [oldest] = largestGroup(ofStack, ({ id }) => id, sizeOf);
      assert(oldest !== undefined, 'a size above the limit comes from a file');
      await this.#delete(oldest);
    }
  }

  async #delete(file: StoredFile): Promise<void> {
    // The numbers must continue, because they tell readers that lines were deleted.
    if (this.#files.get(file.id)?.at(-1) === file) await this.#startFile(file.id);
    await rm(this.#pathOf(file), { force: true });
    this.#files.set(file.id, this.#files.get(file.id)?.filter((other) => other !== file) ?? []);
  }

  #pathOf({ id, sequence }: StoredFile): string {
    return join(this.#options.directory, id, `log.${sequence}`);
  }
}
