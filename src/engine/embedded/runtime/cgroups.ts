import { mkdir, readdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { killNow, readIfThere } from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import { isThere } from '../host/path-exists.ts';

export interface CgroupOptions {
  readonly version: 1 | 2;
  readonly mounts: readonly string[];
  /** Name of the group that holds all containers of this engine. */
  readonly parent: string;
}

/** The kernel tells nobody when a killed process has left its group: it is asked, for a second at most. After crashes only. */
const KILL_POLL_MS = 5;
const KILL_TRIES = 200;

/** What each version of control groups takes and says; `seen` is where a group tells that all in it stands still. */
const FREEZERS = {
  1: { file: 'freezer.state', frozen: 'FROZEN', thawed: 'THAWED', seen: 'freezer.state', isFrozen: /^FROZEN$/m },
  2: { file: 'cgroup.freeze', frozen: '1', thawed: '0', seen: 'cgroup.events', isFrozen: /^frozen 1$/m },
} as const;

/** A process stands still within microseconds, unless it waits for a disk. For 5 s at most. */
const FREEZE_POLL_MS = 5;
const FREEZE_TRIES = 1000;

function codeOf(cause: unknown): unknown {
  return cause instanceof Error && 'code' in cause ? cause.code : undefined;
}

/**
 * Control groups beside those that runc makes: one that holds the monitors, so that they neither count against the daemon's limits
 * nor end with its service, and the removal of what a crash left.
 */
export class Cgroups {
  readonly #options: CgroupOptions;
  #monitorsReady: Promise<readonly string[]> | undefined;

  constructor(options: CgroupOptions) {
    this.#options = options;
  }

  /** As `linux.cgroupsPath` has it. */
  containerPath(id: string): string {
    return `/${this.#options.parent}/${id}`;
  }

  /** The container's directory in one controller's hierarchy; `undefined` where there is none. */
  directory(id: string, controller: string): string | undefined {
    const { version, mounts, parent } = this.#options;
    const mount = version === 2 ? mounts[0] : mounts.find((path) => basename(path).split(',').includes(controller));
    return mount === undefined ? undefined : join(mount, parent, id);
  }

  /** Halts all processes of a container; resolves when they stand still. */
  async freeze(id: string): Promise<void> {
    const directory = this.directory(id, 'freezer');
    if (directory === undefined)
      throw embeddedError('engine-tool-failed', { tool: 'the freezer', why: 'its control groups are not mounted' });
    const { file, frozen, seen, isFrozen } = FREEZERS[this.#options.version];
    for (let tries = 0; tries < FREEZE_TRIES; tries++) {
      // Once more each time: with version 1 a process that was just made may have been missed.
      await writeFile(join(directory, file), frozen, { flag: 'r+' });
      if (isFrozen.test((await readIfThere(join(directory, seen))) ?? '')) return;
      await delay(FREEZE_POLL_MS);
    }
    throw embeddedError('engine-tool-failed', { tool: 'the freezer', why: 'a process does not stand still' });
  }

  /** Lets them go on. With version 1 those of a frozen container do not end, killed or not, before that. */
  async thaw(id: string): Promise<void> {
    const directory = this.directory(id, 'freezer');
    if (directory === undefined) return;
    const { file, thawed } = FREEZERS[this.#options.version];
    try {
      await writeFile(join(directory, file), thawed, { flag: 'r+' });
    } catch (cause) {
      // It has ended meanwhile.
      if (!['ENOENT', 'ENODEV'].includes(String(codeOf(cause)))) throw cause;
    }
  }

  /** Files that take a process out of the daemon's groups, once its id is written to them: the launcher's, before it starts monitors. */
  async monitorGroups(): Promise<readonly string[]> {
    this.#monitorsReady ??= this.#prepareMonitors();
    return (await this.#monitorsReady).map((directory) => join(directory, 'cgroup.procs'));
  }

  /**
   * Ends what is left of a container's processes and takes its groups away, if runc could not. Rejects while there are processes that
   * the kernel does not end: the container is not over.
   */
  async removeContainer(id: string): Promise<void> {
    const directories = this.#options.mounts.map((mount) => join(mount, this.#options.parent, id));
    let pids: readonly number[] = [];
    for (let tries = 0; tries < KILL_TRIES; tries++) {
      pids = (await Promise.all(directories.map(processesIn))).flat();
      for (const pid of new Set(pids)) killNow(pid);
      await Promise.all(directories.map(removeGroup));
      if (!(await Promise.all(directories.map(isThere))).includes(true)) return;
      await delay(KILL_POLL_MS);
    }
    // A group that stays without processes harms nobody; it goes with the next removal.
    const left = [...new Set(pids)].join(', ');
    if (left !== '') throw embeddedError('engine-tool-failed', { tool: 'kill', why: `processes do not end: ${left}` });
  }

  /**
   * Takes away our own groups unless something is still in them. Where no container runs any more (`isIdle`) that can only be
   * monitors about to end: they are waited for, as long as a kill is.
   */
  async removeEmptyParents(isIdle: boolean): Promise<void> {
    const { mounts, parent } = this.#options;
    const directories = mounts.flatMap((mount) => [join(mount, parent), join(mount, `${parent}-monitors`)]);
    for (let tries = isIdle ? KILL_TRIES : 1; tries > 0; tries--) {
      await Promise.all(directories.map(removeGroup));
      if (!(await Promise.all(directories.map(isThere))).includes(true)) break;
      if (tries > 1) await delay(KILL_POLL_MS);
    }
    this.#monitorsReady = undefined;
  }

  async #prepareMonitors(): Promise<readonly string[]> {
    const { mounts, parent } = this.#options;
    return await Promise.all(
      mounts.map(async (mount) => {
        const directory = join(mount, `${parent}-monitors`);
        await mkdir(directory, { recursive: true });
        // A version 1 cpuset takes no process before it has CPUs and memory nodes.
        for (const file of ['cpuset.cpus', 'cpuset.mems']) {
          const inherited = await readIfThere(join(mount, file));
          if (inherited !== undefined && this.#options.version === 1) await writeFile(join(directory, file), inherited);
        }
        return directory;
      }),
    );
  }
}

async function processesIn(directory: string): Promise<number[]> {
  const text = (await readIfThere(join(directory, 'cgroup.procs'))) ?? '';
  return text
    .split('\n')
    .filter((line) => line !== '' && line !== '0')
    .map(Number);
}

/** Removes a group with the groups below it; one that is gone or still in use is left. */
async function removeGroup(directory: string): Promise<void> {
  try {
    for (const entry of await readdir(directory, { withFileTypes: true })) {
      if (entry.isDirectory()) await removeGroup(join(directory, entry.name));
    }
    await rmdir(directory);
  } catch (cause) {
    if (!['ENOENT', 'EBUSY', 'ENOTEMPTY', 'EACCES'].includes(String(codeOf(cause)))) throw cause;
  }
}

/** The numbers of a `key value` file. */
export async function readCounters(path: string): Promise<Map<string, number>> {
  const text = await readFile(path, 'utf8');
  return new Map(
    text.split('\n').flatMap((line) => {
      const [key, value] = line.split(' ');
      return key === undefined || value === undefined ? [] : [[key, Number(value)] as const];
    }),
  );
}
