/** Finds the services that fill a disk. */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Engine } from '../../engine/index.ts';
import {
  type ContainerId,
  type DiskPressure,
  type DiskUser,
  MAX_DISK_USERS,
  SERVICE_ID_LABEL,
} from '../../model/index.ts';
import { type DiskUsage, errorCode, exec, TOOL_ENVIRONMENT } from '../../os/index.ts';
import type { VolumeEngine } from '../../volumes/index.ts';

const MEASURE_TIMEOUT_MS = 45_000;
/** A service with a smaller share of what is in use is not the cause. */
const MIN_SHARE = 0.05;
/** A container can inherit this label from its image, with any value. */
const SERVICE_ID = /^[a-z0-9]{25}$/;

type Inspector = Pick<Engine, 'inspectContainer'>;
type Tree = Omit<DiskUser, 'Amount'> & { readonly path: string };

/** Returns the directories to which a container can write, apart from its mounts. Some can be empty strings. */
export async function containerDirectories(engine: Inspector, id: ContainerId, signal: AbortSignal): Promise<string[]> {
  const { GraphDriver, LogPath, HostnamePath } = (await engine.inspectContainer(id, signal)) ?? {};
  // A container can also write to its /etc/hostname, /etc/hosts and /etc/resolv.conf, which share a directory.
  const directories = [LogPath, HostnamePath].map((path) => (path ? dirname(path) : ''));
  return [GraphDriver?.Data?.UpperDir ?? '', ...directories];
}

/** Returns the services that use most of a disk, largest first. It visits every file of their containers and volumes. */
export async function findDiskUsers(
  engine: Inspector,
  volumeEngine: Pick<VolumeEngine, 'listContainers'>,
  { pressure, usage }: { readonly pressure: DiskPressure; readonly usage: DiskUsage },
  signal: AbortSignal,
): Promise<DiskUser[]> {
  const trees: Tree[] = [];
  for (const { Id, Labels, Mounts } of await volumeEngine.listContainers()) {
    const ServiceID = Labels?.[SERVICE_ID_LABEL] ?? '';
    if (!SERVICE_ID.test(ServiceID)) continue;
    for (const path of await containerDirectories(engine, Id, signal))
      trees.push({ ServiceID, Place: 'containers', path });
    for (const { Name, Source = '' } of Mounts) if (Name) trees.push({ ServiceID, Place: 'volumes', path: Source });
  }
  const paths = await pathsOnDisk(new Set(trees.map(({ path }) => path)), pressure.Path);
  const amounts = await measure(paths, pressure.Resource, signal);
  const inUse =
    pressure.Resource === 'inodes' ? usage.totalInodes - usage.freeInodes : usage.totalBytes - usage.freeBytes;

  const groups = Map.groupBy(trees, ({ ServiceID, Place }) => `${ServiceID} ${Place}`);
  const users = [...groups.values()].flatMap(([first, ...others]): DiskUser | [] => {
    if (first === undefined) return [];
    const own = new Set([first, ...others].map(({ path }) => path));
    const total = [...own].reduce((sum, path) => sum + (amounts.get(path) ?? 0), 0);
    const { ServiceID, Place } = first;
    return total > inUse * MIN_SHARE ? { ServiceID, Place, Amount: Number(total.toPrecision(2)) } : [];
  });
  return users.sort((a, b) => b.Amount - a.Amount).slice(0, MAX_DISK_USERS);
}

/** The volume pool is another file system, but it is mounted below the directory that has its image. */
async function pathsOnDisk(paths: ReadonlySet<string>, directory: string): Promise<string[]> {
  const { dev } = await stat(directory);
  const found: string[] = [];
  for (const path of paths) {
    const info = await stat(path).catch((error: unknown) => {
      if (errorCode(error) !== 'ENOENT') throw error;
    });
    if (info !== undefined && (info.dev === dev || path.startsWith(`${directory}/`))) found.push(path);
  }
  return found;
}

async function measure(paths: readonly string[], resource: DiskPressure['Resource'], signal: AbortSignal) {
  const unit = resource === 'inodes' ? '--inodes' : '--block-size=1';
  // A volume in the pool is a symbolic link.
  const options = ['--summarize', unit, '--one-file-system', '--dereference-args', '--null', '--files0-from=-'];
  const limits = { env: TOOL_ENVIRONMENT, timeoutMs: MEASURE_TIMEOUT_MS, signal };
  // The exit code is ignored, because files vanish while a service runs.
  const { stdout } = await exec('du', options, { input: paths.join('\0'), ...limits });
  const lines = stdout.matchAll(/(\d+)\t([^\0]+)\0/g);
  return new Map(Array.from(lines, ([, amount, path]) => [path, Number(amount)]));
}
