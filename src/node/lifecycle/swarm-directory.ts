import { access, mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Log, messageOf, RucheError } from '../../base/index.ts';
import { replaceFile, syncDirectory } from '../../os/index.ts';
import { isLogFileName } from '../../wal/index.ts';
import { nodeError } from '../errors.ts';
import { isDiskFull } from './start-retry.ts';

const DIRECTORY_NAME = 'swarm';
const MEMBER_FILE = 'member.json';
/** A temporary file that checks for free disk space. */
const SPACE_CHECK_FILE = 'space-check';
/** The disk space that a new member needs immediately, for its member file, key file and initial agent state. */
const REQUIRED_BYTES = 64 * 1024;
/** The member file is renamed to this when the node starts to leave. */
const LEAVING_FILE = 'leaving.json';

/**
 * The directory with this node's swarm state.
 *
 * The member file defines membership. A leave renames that file first, and renames the directory before deleting it.
 * After a crash at any point, the node is therefore a member, leaving, or not a member. The renames need no free disk
 * space.
 */
export class SwarmDirectory {
  readonly path: string;
  readonly memberFile: string;
  readonly leavingFile: string;
  readonly keyFile: string;
  readonly #parent: string;

  constructor(stateDirectory: string) {
    this.#parent = stateDirectory;
    this.path = join(stateDirectory, DIRECTORY_NAME);
    this.memberFile = join(this.path, MEMBER_FILE);
    this.leavingFile = join(this.path, LEAVING_FILE);
    this.keyFile = join(this.path, 'node.key');
  }

  get logDirectory(): string {
    return join(this.path, 'log');
  }

  /** Reports whether any Raft log data exists. */
  async hasLog(): Promise<boolean> {
    return (await this.#listLogDirectory()).some(isLogFileName);
  }

  /** A manager's history of the cluster. */
  get historyDirectory(): string {
    return join(this.path, 'history');
  }

  /**
   * Removes the Raft log durably, so that a new log cannot find parts of it after a crash. The history goes with it,
   * because it refers to the indexes of that log, and because a worker must not keep the log lines of all stacks.
   */
  async removeLog(): Promise<void> {
    await rm(this.historyDirectory, { recursive: true, force: true });
    const names = await this.#listLogDirectory();
    // Keep the directory itself, because it may be a mount point.
    for (const name of names) await rm(join(this.logDirectory, name), { recursive: true, force: true });
    if (names.length > 0) await syncDirectory(this.logDirectory);
  }

  async #listLogDirectory(): Promise<readonly string[]> {
    return (await readdir(this.logDirectory).catch(ignoreNotFound)) ?? [];
  }

  /** A manager's copies of the images that have no registry. */
  get imageDirectory(): string {
    return join(this.path, 'images');
  }

  /** The last week of this node's resource usage. */
  get usageDirectory(): string {
    return join(this.path, 'usage');
  }

  get agentFile(): string {
    return join(this.path, 'agent');
  }

  async create(): Promise<void> {
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    // A leftover file would make the next start leave the new swarm.
    await rm(this.leavingFile, { force: true });
    await syncDirectory(this.#parent);
  }

  /** Rejects if the disk is too full for a new member. Call this before contacting the cluster. */
  async checkDiskSpace(): Promise<void> {
    const file = join(this.path, SPACE_CHECK_FILE);
    try {
      await replaceFile(file, new Uint8Array(REQUIRED_BYTES));
    } catch (error) {
      throw this.explainError(error);
    } finally {
      await rm(file, { force: true });
    }
  }

  /** Converts a disk-full error to one that says what to do, and returns other errors unchanged. */
  explainError(cause: unknown): unknown {
    if (cause instanceof RucheError || !isDiskFull(cause)) return cause;
    return nodeError('swarm-disk-full', { directory: this.path, cause });
  }

  /** Durably commits the node to leaving. After a crash, the next start continues the leave. */
  async markLeaving(): Promise<void> {
    await rename(this.memberFile, this.leavingFile).catch(ignoreNotFound);
    if (await exists(this.path)) await syncDirectory(this.path);
  }

  isLeaving(): Promise<boolean> {
    return exists(this.leavingFile);
  }

  /** Renames the directory durably before deleting it. After a crash, `sweep` removes the renamed directory. */
  async remove(now: number): Promise<void> {
    const renamed = `${this.path}.left-${now}`;
    await rename(this.path, renamed).catch(ignoreNotFound);
    await syncDirectory(this.#parent);
    await rm(renamed, { recursive: true, force: true });
  }

  /**
   * Moves aside a directory that has no member file. It normally comes from an init that never completed, but if only
   * the member file was lost, it still has the data to recover the swarm. A directory without any data is deleted.
   */
  async setAside(log: Log): Promise<void> {
    if (!(await exists(this.path))) return;
    const written = (await readdir(this.path)).filter((name) => name !== SPACE_CHECK_FILE && !isTemporaryFile(name));
    if (written.length === 0) {
      await rm(this.path, { recursive: true });
      return;
    }
    const movedTo = `${this.path}.unfinished`;
    await rm(movedTo, { recursive: true, force: true });
    await rename(this.path, movedTo);
    log.warn({ movedTo }, 'moved aside swarm state that has no member file');
  }

  /** Removes the directories that a leave renamed but did not delete. */
  async sweep(log: Log): Promise<void> {
    for (const name of await readdir(this.#parent)) {
      if (!name.startsWith(`${DIRECTORY_NAME}.left-`)) continue;
      await rm(join(this.#parent, name), { recursive: true, force: true }).catch((error: unknown) =>
        log.warn({ name, reason: messageOf(error) }, 'failed to remove the state of a former swarm'),
      );
    }
  }
}

/** Matches the temporary file of an interrupted `replaceFile`. */
function isTemporaryFile(name: string): boolean {
  return name.startsWith('.') && name.endsWith('.new');
}

export function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}

function ignoreNotFound(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ENOENT') throw error;
}
