import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);

/**
 * Removes the containers, monitors, namespaces and cgroups that a benchmark left in a bundle directory. Does nothing if
 * the directory does not exist.
 */
export async function cleanUpBundles(bundles: string, runcRoot: string): Promise<void> {
  if (!existsSync(bundles)) return;
  const parents = new Set<string>();
  for (const id of await readdir(bundles)) {
    const monitor = Number(await readFile(join(bundles, id, 'conmon.pid'), 'utf8').catch(() => '0'));
    // This also kills the container. Errors are ignored, because runc may no longer know the container.
    await run('runc', ['--root', runcRoot, 'delete', '--force', id]).catch(() => undefined);
    await killMonitor(monitor, id);
    const config = await readFile(join(bundles, id, 'config.json'), 'utf8').catch(() => '{}');
    const { linux } = JSON.parse(config) as Config; // Defined by the OCI runtime specification.
    const namespace = linux?.namespaces?.find(({ type }) => type === 'network')?.path;
    if (namespace !== undefined && existsSync(namespace)) await run('ip', ['netns', 'delete', basename(namespace)]);
    const parent = linux?.cgroupsPath?.split('/')[1];
    if (parent !== undefined) parents.add(parent);
  }
  for (const parent of parents)
    for (const mount of await cgroupMounts())
      for (const name of [parent, `${parent}-monitors`]) await removeCgroup(join(mount, name));
}

interface Config {
  readonly linux?: {
    readonly cgroupsPath?: string;
    readonly namespaces?: ReadonlyArray<{ readonly type: string; readonly path?: string }>;
  };
}

/** Kills a container's monitor if it did not exit with the container. */
async function killMonitor(pid: number, id: string): Promise<void> {
  if (pid <= 0) return;
  const line = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
  if (line.includes(id)) process.kill(pid, 'SIGKILL');
}

/** Cgroups for the baseline's monitors, like those that the engine uses for its own. */
export class MonitorCgroups {
  readonly #name: string;
  readonly #monitors: readonly string[];

  private constructor(name: string, monitors: readonly string[]) {
    this.#name = name;
    this.#monitors = monitors;
  }

  static async create(name: string): Promise<MonitorCgroups> {
    const mounts = await cgroupMounts();
    const monitors = mounts.map((mount) => join(mount, `${name}-monitors`));
    for (const [at, directory] of monitors.entries()) {
      await mkdir(directory, { recursive: true });
      // A cgroup v1 cpuset accepts no processes until it has CPUs and memory nodes.
      for (const file of ['cpuset.cpus', 'cpuset.mems']) {
        const inherited = join(mounts[at] ?? '', file);
        if (mounts.length > 1 && existsSync(inherited))
          await writeFile(join(directory, file), await readFile(inherited, 'utf8'));
      }
    }
    return new MonitorCgroups(name, monitors);
  }

  /** The `cgroup.procs` files. Writing a PID to them moves that process into the cgroups. */
  get monitorFiles(): readonly string[] {
    return this.#monitors.map((directory) => join(directory, 'cgroup.procs'));
  }

  async remove(): Promise<void> {
    for (const mount of await cgroupMounts())
      for (const name of [this.#name, `${this.#name}-monitors`]) await removeCgroup(join(mount, name));
  }
}

/** Returns the cgroup mount points: one for v2, one per controller for v1, and both kinds on a hybrid host. */
async function cgroupMounts(): Promise<readonly string[]> {
  const mounts = (await readFile('/proc/self/mounts', 'utf8')).split('\n').map((line) => line.split(' '));
  return mounts.flatMap(([, path, type]) => (path !== undefined && /^cgroup2?$/.test(type ?? '') ? [path] : []));
}

/** Removes a cgroup and its descendants. Skips cgroups that are still in use. */
export async function removeCgroup(path: string): Promise<void> {
  if (!existsSync(path)) return;
  for (const entry of await readdir(path, { withFileTypes: true }))
    if (entry.isDirectory()) await removeCgroup(join(path, entry.name));
  await rmdir(path).catch((error: unknown) => {
    if (!String(error).includes('EBUSY')) throw error;
  });
}
