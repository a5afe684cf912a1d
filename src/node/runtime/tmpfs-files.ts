import { chmodSync, chownSync, existsSync, lstatSync, readdirSync, rmSync, unlinkSync, writeFileSync } from 'node:fs';
import { mkdir, readdir, rmdir, stat, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { TaskFile, TaskFiles } from '../../agent/index.ts';
import { messageOf, RucheError, Semaphore } from '../../base/index.ts';
import { type TaskId, taskFilesCapacity } from '../../model/index.ts';
import { execOutput } from '../../os/index.ts';
import { nodeError } from '../errors.ts';

// Each task has a directory, <directory>/<task id>. Its files are named 0, 1, and so on. The marker file is created
// after them and removed before them.
const COMPLETE_MARKER = 'complete';

/** The statfs(2) magic numbers of tmpfs and ramfs. */
const MEMORY_FILE_SYSTEMS: ReadonlySet<number> = new Set([0x0102_1994, 0x8584_58f6]);
/** The share of the host's memory that all tasks' files may use. They do not count against any task's limit. */
const MEMORY_SHARE = '10%';
const MOUNT_TIMEOUT_MS = 20_000;

const run = (program: string, ...args: string[]) => execOutput(program, args, { timeoutMs: MOUNT_TIMEOUT_MS });

/**
 * Stores tasks' secrets and configs in memory, in a directory that only the daemon's user can access.
 *
 * The directory is a dedicated tmpfs, because filling `/run` would break the host. A daemon that may not mount one uses
 * the existing tmpfs. The directory exists only while a task has files.
 *
 * The operations on each file are synchronous. In memory they never block, and they cost a tenth of a promise-based call.
 */
export class TmpfsFiles implements TaskFiles {
  readonly #directory: string;
  /** The tasks that have a directory. Most tasks have none, so this avoids system calls for them. */
  readonly #tasks: Set<TaskId>;
  readonly #mutex = new Semaphore(1);

  private constructor(directory: string, tasks: readonly string[]) {
    this.#directory = directory;
    this.#tasks = new Set(tasks as readonly TaskId[]); // The directory contains only task IDs.
  }

  /** Opens the directory, including the files that earlier daemons wrote. */
  static async open(directory: string): Promise<TmpfsFiles> {
    return new TmpfsFiles(directory, isPrivateDirectory(directory) ? await readdir(directory) : []);
  }

  pathOf(taskId: TaskId, entry: number | string): string {
    return join(this.#directory, taskId, String(entry));
  }

  write(taskId: TaskId, files: readonly TaskFile[], isWritable = false): Promise<void> {
    return this.#mutex.run(async () => {
      const folder = join(this.#directory, taskId);
      await this.#claimDirectory();
      this.#tasks.add(taskId);
      try {
        await this.#ensureTmpfs();
        await removeFolder(folder);
        await mkdir(folder, { mode: 0o700 });
        // A task that filled the shared tmpfs would keep all others from starting. A daemon that could not mount that one cannot mount this.
        if (isWritable && (await isMountPoint(this.#directory)))
          await mountTmpfs(folder, taskFilesCapacity(files.map(({ bytes }) => bytes.length)));
        for (const [entry, file] of files.entries()) writeOwned(this.pathOf(taskId, entry), file);
        writeFileSync(this.pathOf(taskId, COMPLETE_MARKER), '');
      } catch (cause) {
        await this.#remove([taskId]);
        throw cause instanceof RucheError
          ? cause
          : nodeError('payloads-write-failed', { reason: messageOf(cause), cause });
      }
    });
  }

  isComplete(taskId: TaskId): Promise<boolean> {
    return this.#mutex.run(async () => this.#tasks.has(taskId) && existsSync(this.pathOf(taskId, COMPLETE_MARKER)));
  }

  empty(taskId: TaskId): Promise<void> {
    return this.#mutex.run(async () => {
      if (!this.#tasks.has(taskId)) return;
      rmSync(this.pathOf(taskId, COMPLETE_MARKER), { force: true });
      for (const entry of readdirSync(join(this.#directory, taskId))) {
        // Replace the file instead of truncating it, because a stopping container may still read the old one.
        unlinkSync(this.pathOf(taskId, entry));
        writeFileSync(this.pathOf(taskId, entry), '');
      }
    });
  }

  remove(taskId: TaskId): Promise<void> {
    return this.#mutex.run(async () => {
      if (this.#tasks.has(taskId)) await this.#remove([taskId]);
    });
  }

  keepOnly(isKept: (taskId: TaskId) => boolean): Promise<void> {
    return this.#mutex.run(() => this.#remove([...this.#tasks].filter((taskId) => !isKept(taskId))));
  }

  async #claimDirectory(): Promise<void> {
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    } catch (cause) {
      throw nodeError('payloads-write-failed', { reason: messageOf(cause), cause });
    }
    if (!isPrivateDirectory(this.#directory))
      throw nodeError('payloads-write-failed', {
        reason: `${this.#directory} is accessible to other users: remove it`,
      });
  }

  async #ensureTmpfs(): Promise<void> {
    const directory = this.#directory;
    // Mounting now would hide the other tasks' files.
    if ((this.#tasks.size > 1 || (await isMountPoint(directory))) && (await isInMemory(directory))) return;
    try {
      await mountTmpfs(directory, MEMORY_SHARE);
    } catch (cause) {
      if (await isInMemory(directory)) return;
      throw nodeError('payloads-require-tmpfs', {
        directory: dirname(directory),
        reason: messageOf(cause).trim(),
        cause,
      });
    }
  }

  async #remove(tasks: readonly TaskId[]): Promise<void> {
    const directory = this.#directory;
    for (const taskId of tasks) {
      await removeFolder(join(directory, taskId));
      this.#tasks.delete(taskId);
    }
    if (this.#tasks.size > 0 || !isPrivateDirectory(directory)) return;
    if (await isMountPoint(directory)) await run('umount', '--lazy', directory);
    await rmdir(directory);
  }
}

/** @param size In bytes, or a percentage of the host's memory. */
async function mountTmpfs(directory: string, size: number | string): Promise<void> {
  await run('mount', '-t', 'tmpfs', '-o', `mode=0700,nosuid,nodev,size=${size}`, 'tmpfs', directory);
}

async function removeFolder(folder: string): Promise<void> {
  if (existsSync(folder) && (await isMountPoint(folder))) await run('umount', '--lazy', folder);
  rmSync(folder, { recursive: true, force: true });
}

/** Checks that the directory is private to this user. In `/dev/shm`, another user could have created it first. */
function isPrivateDirectory(directory: string): boolean {
  const stats = lstatSync(directory, { throwIfNoEntry: false });
  return stats?.isDirectory() === true && stats.uid === process.getuid?.() && (stats.mode & 0o077) === 0;
}

async function isMountPoint(directory: string): Promise<boolean> {
  return (await stat(directory)).dev !== (await stat(dirname(directory))).dev;
}

async function isInMemory(directory: string): Promise<boolean> {
  return MEMORY_FILE_SYSTEMS.has((await statfs(directory)).type);
}

function writeOwned(path: string, { bytes, uid, gid, mode }: TaskFile): void {
  writeFileSync(path, bytes, { flag: 'wx', mode: 0o600 });
  // A non-root daemon cannot change a file's owner, and does not need to if the container's root is to own it.
  if (uid !== 0 || gid !== 0 || process.getuid?.() === 0) chownSync(path, uid, gid);
  chmodSync(path, mode);
}
