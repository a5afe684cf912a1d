import { createReadStream, createWriteStream, type FSWatcher, statSync, watch } from 'node:fs';
import { link, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { Semaphore } from '../../../base/index.ts';
import { systemErrorCode } from '../../errors.ts';
import { compressedPath, gapMarkerPath, hasGapBetween, type LogFile, listNumberedFiles } from './files.ts';
import type { LogSettings } from './settings.ts';

interface Retention extends Pick<LogSettings, 'maxFiles' | 'compress'> {
  /** Called before a file is deleted. */
  readonly onExpire?: (file: LogFile) => void;
  /** Called with the two newest files when a file has been linked, before the older one is compressed. */
  readonly onRotate?: (older: LogFile, newer: LogFile) => void;
}

/**
 * Retains the older files of a running container's log.
 *
 * When the log file is full, the monitor creates a new one and renames it over `log`, which would discard the old file.
 * The rotator preserves each file by creating a hard link `log.N` as soon as the file becomes current.
 *
 * If the daemon is down, or stalls for longer than it takes to fill a file, the files in between are lost and the newest
 * remain. The log size is bounded in every case.
 *
 * Every change of the directory can wait for the file system's journal, so none is synchronous. The calls of `statSync`
 * only read inodes that are in memory.
 */
export class LogRotator {
  readonly #directory: string;
  readonly #retention: Retention;
  readonly #onError: (cause: unknown) => void;
  #retained: LogFile[] = [];
  readonly #linking = new Semaphore(1);
  /** Orders all other changes. They have their own queue, because a link that waited for a deletion could miss its file. */
  readonly #cleaning = new Semaphore(1);
  /** Files are compressed one at a time. This promise never rejects. */
  #compressing = Promise.resolve();
  #sequence = 0;
  #watcher: FSWatcher | undefined;

  constructor(directory: string, retention: Retention, onError: (cause: unknown) => void) {
    this.#directory = directory;
    this.#retention = retention;
    this.#onError = onError;
  }

  /** Starts watching the directory, which must exist. Call this before the container starts, to miss no rotation. */
  async start(): Promise<void> {
    const files = await listNumberedFiles(this.#directory);
    this.#retained = files;
    this.#sequence = files.at(-1)?.sequence ?? 0;
    this.#watcher = watch(this.#directory, (event, name) => {
      if (event === 'rename' && name === 'log') void this.retainCurrent();
    });
    this.#watcher.on('error', this.#onError);
    for (const file of files.slice(0, -1)) this.#queueCompression(file);
    await this.retainCurrent();
  }

  /** Links the current file and deletes the oldest ones. It never rejects. */
  async retainCurrent(): Promise<void> {
    await this.#linking.run(() => this.#linkCurrent()).catch(this.#onError);
    await this.#cleaning.run(async () => undefined);
  }

  async #linkCurrent(): Promise<void> {
    const current = join(this.#directory, 'log');
    const inode = statSync(current, { bigint: true, throwIfNoEntry: false })?.ino;
    if (inode === undefined || this.#retained.at(-1)?.inode === inode) return;
    const path = join(this.#directory, `log.${this.#sequence + 1}`);
    await link(current, path);
    this.#sequence++;
    // Stat the link, because the file may have been replaced since. A stale inode would cause a second link.
    const newer = { path, sequence: this.#sequence, inode: statSync(path, { bigint: true }).ino };
    const older = this.#retained.at(-1);
    this.#retained.push(newer);
    if (older === undefined) return;

    this.#retention.onRotate?.(older, newer);
    // The marker comes first, because the evidence of the gap disappears with the older file.
    if (hasGapBetween(older, newer)) this.#queueCleanup(() => writeFile(gapMarkerPath(newer), ''));
    const expiredCount = Math.max(0, this.#retained.length - this.#retention.maxFiles);
    for (const file of this.#retained.splice(0, expiredCount)) this.#expire(file);
    this.#queueCompression(this.#retained.at(-2));
  }

  #expire(file: LogFile): void {
    this.#retention.onExpire?.(file);
    for (const path of [file.path, compressedPath(file), gapMarkerPath(file)])
      this.#queueCleanup(() => rm(path, { force: true }));
  }

  /** A step that fails, such as a write to a full disk, does not prevent the next one. */
  #queueCleanup(step: () => Promise<void>): void {
    this.#cleaning.run(step).catch(this.#onError);
  }

  #queueCompression(file: LogFile | undefined): void {
    if (!this.#retention.compress || file === undefined || file.isCompressed) return;
    this.#compressing = this.#compressing
      .then(() => this.#compress(file))
      .catch((cause: unknown) => {
        // The file may have expired, or the container may have been removed.
        if (systemErrorCode(cause) !== 'ENOENT') this.#onError(cause);
      });
  }

  /** Replaces a complete file with its compressed copy. At least one of the two exists at all times. */
  async #compress(file: LogFile): Promise<void> {
    const isRetained = () => this.#watcher !== undefined && this.#retained.includes(file);
    if (!isRetained()) return;
    const partial = `${compressedPath(file)}.tmp`;
    try {
      await pipeline(
        createReadStream(file.path),
        createGzip(),
        createWriteStream(partial, { mode: 0o600, flush: true }),
      );
      await this.#cleaning.run(async () => {
        if (!isRetained()) return;
        await rename(partial, compressedPath(file));
        await rm(file.path, { force: true });
      });
    } finally {
      await rm(partial, { force: true });
    }
  }

  /** Links the current file for the last time. Afterward, the log's files no longer change. It never rejects. */
  async stop(): Promise<void> {
    this.#watcher?.close();
    this.#watcher = undefined;
    await this.retainCurrent();
  }
}
