import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from './command.ts';

/** Kernel objects that remain after a cleanup. */
export interface Leftovers {
  readonly mounts: readonly string[];
  readonly cgroups: readonly string[];
  readonly namespaces: readonly string[];
  /** Each entry has the form `PID COMMAND`. */
  readonly processes: readonly string[];
}

/** Finds everything on this host that contains one of the markers, such as a directory, a container ID or a task ID. */
export function findLeftovers(markers: readonly string[]): Leftovers {
  const matches = (text: string) => markers.some((marker) => text.includes(marker));
  return {
    mounts: readFileSync('/proc/self/mountinfo', 'utf8').split('\n').filter(matches),
    cgroups: cgroupsBelow('/sys/fs/cgroup', matches),
    namespaces: (readIfExists(() => readdirSync('/run/netns')) ?? []).filter(matches),
    processes: processes(matches),
  };
}

/** Waits for the matching processes to exit, then throws if anything that matches the markers remains. */
export async function waitForNoLeftovers(markers: readonly string[]): Promise<void> {
  let leftovers = findLeftovers(markers);
  try {
    await waitFor('all processes have exited', async () => {
      leftovers = findLeftovers(markers);
      return leftovers.processes.length === 0;
    });
  } catch (cause) {
    throw new Error(`cleanup left resources behind: ${JSON.stringify(leftovers)}`, { cause });
  }
  if (Object.values(leftovers).some((kind) => kind.length > 0))
    throw new Error(`cleanup left resources behind: ${JSON.stringify(leftovers)}`);
}

/** Returns only the topmost matching cgroups, because their children are implied. */
function cgroupsBelow(directory: string, matches: (path: string) => boolean): string[] {
  const entries = readIfExists(() => readdirSync(directory, { withFileTypes: true })) ?? [];
  return entries
    .filter((entry) => entry.isDirectory())
    .flatMap(({ name }) => {
      const path = join(directory, name);
      return matches(name) ? [path] : cgroupsBelow(path, matches);
    });
}

function processes(matches: (text: string) => boolean): string[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid)
    .flatMap((pid) => {
      const read = (name: string) => readIfExists(() => readFileSync(join('/proc', pid, name), 'utf8')) ?? '';
      // A zombie has already exited, and its parent may be slow to reap it.
      if (/^State:\s+Z/m.test(read('status'))) return [];
      const command = read('cmdline').replaceAll('\0', ' ').trim();
      const root = readIfExists(() => readlinkSync(join('/proc', pid, 'root'))) ?? '';
      return [command, read('cgroup'), root].some(matches) ? [`${pid} ${command}`] : [];
    });
}

/**
 * Errors for entries that have disappeared or are unrelated. Even root may be denied access to the links of unrelated
 * processes.
 */
const ignoredErrorCodes = ['ENOENT', 'ESRCH', 'EACCES'];

/** Reads a process, cgroup or directory that may disappear at any time. Returns `undefined` if it has. */
export function readIfExists<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof Error && 'code' in error && ignoredErrorCodes.includes(String(error.code))) return undefined;
    throw error;
  }
}
