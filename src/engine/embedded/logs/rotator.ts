import {
  close,
  createReadStream,
  createWriteStream,
  type FSWatcher,
  linkSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  watch,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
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
 * In measurements with 10 MB files, nothing was lost at 280 MB/s. If the daemon is down, or stalls for longer than it
 * takes to fill a file, the files in between are lost and the newest remain. The log size is bounded in every case.
 */
export class LogRotator {
  readonly #directory: string;
  readonly #retention: Retention;
  readonly #onError: (cause: unknown) => void;
  #retained: LogFile[] = [];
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
      if (event === 'rename' && name === 'log') this.retainCurrent();
    });
    this.#watcher.on('error', this.#onError);
    for (const file of files.slice(0, -1)) this.#queueCompression(file);
    this.retainCurrent();
  }

  /**
   * Links the current file and deletes the oldest ones. This is synchronous (about 50 µs), because the file could be
   * replaced again by the next event loop iteration.
   */
  retainCurrent(): void {
    const current = join(this.#directory, 'log');
    const inode = statSync(current, { bigint: true, throwIfNoEntry: false })?.ino;
    if (inode === undefined || this.#retained.at(-1)?.inode === inode) return;
    const path = join(this.#directory, `log.${this.#sequence + 1}`);
    try {
      linkSync(current, path);
      this.#sequence++;
      // Stat the link, because the file may have been replaced since. A stale inode would cause a second link.
      this.#retained.push({ path, sequence: this.#sequence, inode: statSync(path, { bigint: true }).ino });
      const [older, newer] = this.#retained.slice(-2);
      if (older && newer) this.#retention.onRotate?.(older, newer);
      const afterGap = older && newer && hasGapBetween(older, newer) ? newer : undefined;
      for (const old of this.#retained.splice(0, Math.max(0, this.#retained.length - this.#retention.maxFiles))) {
        this.#retention.onExpire?.(old);
        for (const oldPath of [old.path, compressedPath(old), gapMarkerPath(old)]) this.#remove(oldPath);
      }
      this.#queueCompression(this.#retained.at(-2));
      // This comes last, because it can fail on a full disk.
      if (afterGap !== undefined) writeFileSync(gapMarkerPath(afterGap), '');
    } catch (cause) {
      this.#onError(cause);
    }
  }

  /** The name disappears immediately. Freeing the blocks is the slow part, and it happens when another thread closes the file. */
  #remove(path: string): void {
    let fd: number | undefined;
    try {
      fd = openSync(path, 'r');
    } catch (cause) {
      // Without a free descriptor, the file must still be removed.
      if (systemErrorCode(cause) === 'ENOENT') return;
    }
    try {
      rmSync(path, { force: true });
    } finally {
      if (fd !== undefined) close(fd, (cause) => cause && this.#onError(cause));
    }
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
      if (!isRetained()) return;
      renameSync(partial, compressedPath(file));
      this.#remove(file.path);
    } finally {
      this.#remove(partial);
    }
  }

  stop(): void {
    this.#watcher?.close();
    this.#watcher = undefined;
  }
}
