import { access, mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf, RucheError } from '../../base/index.ts';
import { replaceFile, syncDirectory } from '../../os/index.ts';
import { holdsEntries } from '../../wal/index.ts';
import type { Log } from '../context.ts';
import { nodeError } from '../errors.ts';
import { isDiskFull } from './start-retry.ts';

const NAME = 'swarm';
const MEMBER = 'member.json';
/** Takes up room for a moment. */
const ROOM = 'room';
/** Room that a new member needs at once, bytes: member and key file, what its agent writes down first. */
const ROOM_BYTES = 64 * 1024;
/** The member file of a node that has decided to leave. */
const LEAVING = 'leaving.json';

/**
 * Where everything of a swarm stands on this node. The member file makes the member and is renamed first, and the directory is renamed
 * before it is removed, so that a crash at any moment leaves a member, one that leaves, or none. None of the renames needs room.
 */
export class SwarmDirectory {
  readonly path: string;
  readonly memberFile: string;
  readonly leavingFile: string;
  readonly keyFile: string;
  readonly #parent: string;

  constructor(stateDirectory: string) {
    this.#parent = stateDirectory;
    this.path = join(stateDirectory, NAME);
    this.memberFile = join(this.path, MEMBER);
    this.leavingFile = join(this.path, LEAVING);
    this.keyFile = join(this.path, 'node.key');
  }

  get logDirectory(): string {
    return join(this.path, 'log');
  }

  /** Whether there is anything of a log. */
  async hasLog(): Promise<boolean> {
    return (await this.#inLogDirectory()).some(holdsEntries);
  }

  /** Durably: what is begun there next must not find pieces of it after a crash. */
  async removeLog(): Promise<void> {
    const names = await this.#inLogDirectory();
    // The directory stays: it may be a disk of its own.
    for (const name of names) await rm(join(this.logDirectory, name), { recursive: true, force: true });
    if (names.length > 0) await syncDirectory(this.logDirectory);
  }

  async #inLogDirectory(): Promise<readonly string[]> {
    return (await readdir(this.logDirectory).catch(unlessAbsent)) ?? [];
  }

  get agentFile(): string {
    return join(this.path, 'agent');
  }

  async make(): Promise<void> {
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    // Left here it would end the new swarm at the next start.
    await rm(this.leavingFile, { force: true });
    await syncDirectory(this.#parent);
  }

  /** Rejects where the disk has no room for a new member, before a cluster was told of it. */
  async checkRoom(): Promise<void> {
    const file = join(this.path, ROOM);
    try {
      await replaceFile(file, new Uint8Array(ROOM_BYTES));
    } catch (error) {
      throw this.explained(error);
    } finally {
      await rm(file, { force: true });
    }
  }

  /** The error; of a full disk one that says what to do. */
  explained(cause: unknown): unknown {
    if (cause instanceof RucheError || !isDiskFull(cause)) return cause;
    return nodeError('swarm-disk-full', { directory: this.path, cause });
  }

  /** From here on the node leaves, whatever happens: the next start goes on with it. */
  async beginLeaving(): Promise<void> {
    await rename(this.memberFile, this.leavingFile).catch(unlessAbsent);
    if (await isThere(this.path)) await syncDirectory(this.path);
  }

  isLeaving(): Promise<boolean> {
    return isThere(this.leavingFile);
  }

  /** Its name goes first, durably, in one step: a crash leaves all of the state or what the next start sweeps away. */
  async remove(now: number): Promise<void> {
    const aside = `${this.path}.left-${now}`;
    await rename(this.path, aside).catch(unlessAbsent);
    await syncDirectory(this.#parent);
    await rm(aside, { recursive: true, force: true });
  }

  /**
   * Without its member file the directory is of an init that never answered, and nobody knows of it; but should that one file have
   * been lost, what it takes to bring the swarm back is still there. One in which nothing was written yet goes.
   */
  async setAside(log: Log): Promise<void> {
    if (!(await isThere(this.path))) return;
    const written = (await readdir(this.path)).filter((name) => name !== ROOM && !isDraft(name));
    if (written.length === 0) {
      await rm(this.path, { recursive: true });
      return;
    }
    const kept = `${this.path}.unfinished`;
    await rm(kept, { recursive: true, force: true });
    await rename(this.path, kept);
    log.warn({ kept }, 'swarm state without a member file was set aside');
  }

  /** Removes what a leave had renamed and not removed yet. */
  async sweep(log: Log): Promise<void> {
    for (const name of await readdir(this.#parent)) {
      if (!name.startsWith(`${NAME}.left-`)) continue;
      await rm(join(this.#parent, name), { recursive: true, force: true }).catch((error: unknown) =>
        log.warn({ name, reason: messageOf(error) }, 'state of a swarm that was left is still there'),
      );
    }
  }
}

/** Of a file that was being written: `replaceFile` begins anew. */
function isDraft(name: string): boolean {
  return name.startsWith('.') && name.endsWith('.new');
}

function isThere(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}

function unlessAbsent(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ENOENT') throw error;
}
