import { existsSync, lstatSync } from 'node:fs';
import { chmod, chown, mkdir, readdir, rm, rmdir, stat, statfs, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { TaskFile, TaskFiles } from '../../agent/index.ts';
import { messageOf, RucheError, Semaphore } from '../../base/index.ts';
import type { TaskId } from '../../model/index.ts';
import { execOutput } from '../../os/index.ts';
import { nodeError } from '../errors.ts';

// <directory>/<task id>/0, 1, …   the task's files
// <directory>/<task id>/whole     made after them, removed before them
const WHOLE = 'whole';

/** As statfs(2) calls tmpfs and ramfs. */
const inMemory: ReadonlySet<number> = new Set([0x0102_1994, 0x8584_58f6]);
/** Of the machine's memory, for the files of all tasks: they count against no task's limit. */
const MEMORY_SHARE = '10%';
const MOUNT_TIMEOUT_MS = 20_000;

const run = (program: string, ...args: string[]) => execOutput(program, args, { timeoutMs: MOUNT_TIMEOUT_MS });

/**
 * The secrets and configs of tasks in a directory that only the daemon's user may enter, and never on a disk. It is a tmpfs of its own, for a
 * full `/run` would stop the machine; a daemon that may mount none does with one that is there. It exists as long as a task has files.
 */
export class TmpfsFiles implements TaskFiles {
  readonly #directory: string;
  /** Those with a folder: most tasks have none, and cost no call of the system. */
  readonly #tasks: Set<TaskId>;
  readonly #mutex = new Semaphore(1);

  private constructor(directory: string, tasks: readonly string[]) {
    this.#directory = directory;
    this.#tasks = new Set(tasks as readonly TaskId[]); // nothing else is made there
  }

  /** With what earlier processes wrote there. */
  static async open(directory: string): Promise<TmpfsFiles> {
    return new TmpfsFiles(directory, isOurs(directory) ? await readdir(directory) : []);
  }

  pathOf(taskId: TaskId, place: number | string): string {
    return join(this.#directory, taskId, String(place));
  }

  write(taskId: TaskId, files: readonly TaskFile[]): Promise<void> {
    return this.#mutex.run(async () => {
      const folder = join(this.#directory, taskId);
      await this.#claimDirectory();
      this.#tasks.add(taskId);
      try {
        await this.#putInMemory();
        await rm(folder, { recursive: true, force: true });
        await mkdir(folder, { mode: 0o700 });
        for (const [place, file] of files.entries()) await writeOwned(this.pathOf(taskId, place), file);
        await writeFile(this.pathOf(taskId, WHOLE), '');
      } catch (cause) {
        await this.#remove([taskId]);
        throw cause instanceof RucheError
          ? cause
          : nodeError('payloads-not-written', { reason: messageOf(cause), cause });
      }
    });
  }

  isWhole(taskId: TaskId): Promise<boolean> {
    return this.#mutex.run(async () => this.#tasks.has(taskId) && existsSync(this.pathOf(taskId, WHOLE)));
  }

  empty(taskId: TaskId): Promise<void> {
    return this.#mutex.run(async () => {
      if (!this.#tasks.has(taskId)) return;
      await rm(this.pathOf(taskId, WHOLE), { force: true });
      for (const place of await readdir(join(this.#directory, taskId))) {
        // A new file: a container that is still stopping reads the one that it has.
        await rm(this.pathOf(taskId, place));
        await writeFile(this.pathOf(taskId, place), '');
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
      throw nodeError('payloads-not-written', { reason: messageOf(cause), cause });
    }
    if (!isOurs(this.#directory))
      throw nodeError('payloads-not-written', { reason: `${this.#directory} is open to others: remove it` });
  }

  async #putInMemory(): Promise<void> {
    const directory = this.#directory;
    // A mount would hide the files of the others.
    if ((this.#tasks.size > 1 || (await isMountPoint(directory))) && (await isInMemory(directory))) return;
    try {
      await run('mount', '-t', 'tmpfs', '-o', `mode=0700,nosuid,nodev,size=${MEMORY_SHARE}`, 'tmpfs', directory);
    } catch (cause) {
      if (await isInMemory(directory)) return;
      throw nodeError('payloads-no-memory', {
        directory: dirname(directory),
        reason: messageOf(cause).trim(),
        cause,
      });
    }
  }

  async #remove(tasks: readonly TaskId[]): Promise<void> {
    const directory = this.#directory;
    for (const taskId of tasks) {
      await rm(join(directory, taskId), { recursive: true, force: true });
      this.#tasks.delete(taskId);
    }
    if (this.#tasks.size > 0 || !isOurs(directory)) return;
    if (await isMountPoint(directory)) await run('umount', '--lazy', directory);
    await rmdir(directory);
  }
}

/** Where others may write beside it, as in `/dev/shm`, one of them could have made it first. */
function isOurs(directory: string): boolean {
  const found = lstatSync(directory, { throwIfNoEntry: false });
  return found?.isDirectory() === true && found.uid === process.getuid?.() && (found.mode & 0o077) === 0;
}

async function isMountPoint(directory: string): Promise<boolean> {
  return (await stat(directory)).dev !== (await stat(dirname(directory))).dev;
}

async function isInMemory(directory: string): Promise<boolean> {
  return inMemory.has((await statfs(directory)).type);
}

async function writeOwned(path: string, { bytes, uid, gid, mode }: TaskFile): Promise<void> {
  await writeFile(path, bytes, { flag: 'wx', mode: 0o600 });
  // A daemon without root can give nothing away, and need not to a container's root.
  if (uid !== 0 || gid !== 0 || process.getuid?.() === 0) await chown(path, uid, gid);
  await chmod(path, mode);
}
