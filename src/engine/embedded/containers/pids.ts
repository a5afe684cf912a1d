import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { readIfThere } from '../../../os/index.ts';
import type { EngineContext } from '../context.ts';

/** One of these hierarchies holds all of a container's processes; with version 2 there is one for everything. */
const controllers = ['pids', 'memory', 'cpu'];

/** The machine's process ids of a container's processes, also of those in groups that it has made within its own. */
export async function containerPids(context: EngineContext, id: string): Promise<number[]> {
  const [directory] = controllers.flatMap((controller) => context.cgroups.directory(id, controller) ?? []);
  return directory === undefined ? [] : await pidsBelow(directory);
}

async function pidsBelow(directory: string): Promise<number[]> {
  const text = (await readIfThere(join(directory, 'cgroup.procs'))) ?? '';
  const own = text
    .split('\n')
    .filter((line) => line !== '')
    .map(Number);
  const below = await Promise.all((await groupsIn(directory)).map(pidsBelow));
  return [...own, ...below.flat()];
}

async function groupsIn(directory: string): Promise<string[]> {
  try {
    const entries = await readdir(directory, { withFileTypes: true });
    return entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(directory, name));
  } catch (cause) {
    // The group has gone with its last process.
    if (cause instanceof Error && 'code' in cause && (cause.code === 'ENOENT' || cause.code === 'ENODEV')) return [];
    throw cause;
  }
}
