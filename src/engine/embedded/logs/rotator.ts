import { type FSWatcher, linkSync, rmSync, statSync, watch } from 'node:fs';
import { join } from 'node:path';
import { listNumberedFiles } from './files.ts';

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
  readonly #maxFiles: number;
  readonly #onError: (cause: unknown) => void;
  #retained: Array<{ readonly path: string; readonly inode: bigint }> = [];
  #sequence = 0;
  #watcher: FSWatcher | undefined;

  constructor(directory: string, maxFiles: number, onError: (cause: unknown) => void) {
    this.#directory = directory;
    this.#maxFiles = maxFiles;
    this.#onError = onError;
  }

  /** Starts watching the directory, which must exist. Call this before the container starts, to miss no rotation. */
  async start(): Promise<void> {
    const files = await listNumberedFiles(this.#directory);
    this.#retained = files.map(({ path, inode }) => ({ path, inode }));
    this.#sequence = files.at(-1)?.sequence ?? 0;
    this.#watcher = watch(this.#directory, (event, name) => {
      if (event === 'rename' && name === 'log') this.retainCurrent();
    });
    this.#watcher.on('error', this.#onError);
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
      this.#retained.push({ path, inode: statSync(path, { bigint: true }).ino });
      for (const old of this.#retained.splice(0, Math.max(0, this.#retained.length - this.#maxFiles)))
        rmSync(old.path, { force: true });
    } catch (cause) {
      this.#onError(cause);
    }
  }

  stop(): void {
    this.#watcher?.close();
    this.#watcher = undefined;
  }
}
