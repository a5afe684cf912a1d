/** The calls of btrfs-progs, and what the kernel reports about a mounted btrfs. All paths are absolute, and the daemon chooses them. */
import { existsSync, readFileSync } from 'node:fs';
import { lstat, readdir, readFile, realpath } from 'node:fs/promises';
import { release } from 'node:os';
import { basename, join } from 'node:path';
import {
  execOutput,
  findProgram,
  ifExists,
  readGenerations,
  readIfExists,
  TOOL_ENVIRONMENT,
  undefinedIfNotFound,
} from '../../os/index.ts';

/** The time limit of a btrfs command. Most wait for a commit, which writes all dirty data of the pool. */
const COMMAND_TIMEOUT_MS = 5 * 60_000;
/** The top directory of every subvolume has this inode number. */
const SUBVOLUME_INODE = 256;
/** The status shortens long messages, and the remedy must fit beside the name of a file. */
const MAX_QUOTED_LENGTH = 60;
const SYSFS = '/sys/fs/btrfs';

export function runTool(program: string, args: readonly string[], signal?: AbortSignal): Promise<string> {
  return execOutput(program, args, { env: TOOL_ENVIRONMENT, timeoutMs: COMMAND_TIMEOUT_MS, signal });
}

/** Reports whether btrfs-progs is installed, and the kernel has btrfs or a module for it. */
export function isBtrfsAvailable(): boolean {
  const hasTools = findProgram('btrfs') !== undefined;
  return hasTools && [SYSFS, `/lib/modules/${release()}/kernel/fs/btrfs`].some((path) => existsSync(path));
}

export interface MountEntry {
  readonly device: string;
  readonly type: string;
  readonly options: readonly string[];
}

/** Returns the topmost mount on exactly this directory. */
export async function findMount(directory: string): Promise<MountEntry | undefined> {
  const path = await realpath(directory).catch(undefinedIfNotFound);
  const decode = (text = '') => text.replaceAll(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(parseInt(octal, 8)));
  const rows = (await readFile('/proc/self/mounts', 'utf8')).split('\n').map((line) => line.split(' '));
  const row = rows.findLast(([, target]) => decode(target) === path);
  if (row === undefined) return undefined;
  const [device, , type = '', options = ''] = row;
  return { device: decode(device), type, options: options.split(',') };
}

/** Returns the directory in sysfs of the mounted file system on a device. */
export async function findSysfsDirectory(device: string): Promise<string | undefined> {
  const name = basename((await realpath(device).catch(undefinedIfNotFound)) ?? device);
  const uuid = (await readdir(SYSFS)).find((entry) => existsSync(join(SYSFS, entry, 'devices', name)));
  return uuid === undefined ? undefined : join(SYSFS, uuid);
}

/**
 * Returns the space that btrfs has promised to data which is not on the disk yet. `statfs` reports it as free, so without this a
 * writer that never syncs fills a pool that still seems to be empty.
 */
export function measurePendingBytes(sysfsDirectory: string): number {
  // This runs many times a second. The counters are in memory, so the thread pool would only add to its cost.
  const read = (name: string) => ifExists(() => readFileSync(join(sysfsDirectory, 'allocation/data', name), 'utf8'));
  // Data passes from the first counter to the second one, and then to `statfs`. Reading them in that order misses none.
  return ['bytes_may_use', 'bytes_reserved'].reduce((sum, name) => sum + Number(read(name) ?? 0), 0);
}

/** Returns how many I/O errors and corruptions a file system has ever counted. Linux shows the counters since version 5.14. */
export async function countDeviceErrors(sysfsDirectory: string): Promise<number> {
  const devices = join(sysfsDirectory, 'devinfo');
  let total = 0;
  for (const id of (await readdir(devices).catch(undefinedIfNotFound)) ?? []) {
    const counters = (await readIfExists(join(devices, id, 'error_stats'))) ?? '';
    for (const [, count] of counters.matchAll(/ (\d+)$/gm)) total += Number(count);
  }
  return total;
}

/**
 * Returns the path of a subvolume that is nested in another one, relative to the volume's files, if there is any. Use it
 * only in messages: a container chooses the name, and it is cut off at a line break.
 */
export async function findNestedSubvolume(subvolume: string, signal?: AbortSignal): Promise<string | undefined> {
  const listing = await runTool('btrfs', ['subvolume', 'list', '-o', subvolume], signal);
  if (listing === '') return undefined;
  const [line = ''] = listing.split('\n');
  const prefix = `${basename(subvolume)}/data/`;
  return line.includes(prefix) ? line.slice(line.indexOf(prefix) + prefix.length) : line;
}

/** Quotes the name of a container's file for a message. It keeps only the start of a long one. */
export function quoteFileName(path: string): string {
  return JSON.stringify(path.length > MAX_QUOTED_LENGTH ? `${path.slice(0, MAX_QUOTED_LENGTH)}...` : path);
}

/**
 * Reports whether a subvolume has changed since one of its snapshots, by comparing the numbers of the btrfs transactions
 * that last changed them. The caller must flush the pool first, because only committed writes count.
 *
 * The pool is mounted with `nodatacow`, so one might fear that an overwrite goes unnoticed. It does not: a block that a
 * snapshot shares is still copied on its first write, which changes the subvolume's metadata.
 */
export async function hasChangedSince(subvolume: string, snapshot: string): Promise<boolean> {
  const [current, atSnapshot] = await Promise.all([readGenerations(subvolume), readGenerations(snapshot)]);
  return current.latest > atSnapshot.atCreation;
}

/** Reports whether a path is the top directory of a subvolume. It does not follow symbolic links. */
export async function isSubvolume(path: string): Promise<boolean> {
  const stats = await lstat(path);
  return stats.isDirectory() && stats.ino === SUBVOLUME_INODE;
}

/** Returns the arguments of the runs of `find` that delete all subvolumes below a directory. */
export function nestedDeletion(directory: string): string[][] {
  const isNested = ['-mindepth', '1', '-type', 'd', '-inum', String(SUBVOLUME_INODE)];
  const forEach = [...isNested, '-execdir', 'btrfs', '-q'];
  return [
    // First try to delete each subvolume without visiting its files. That works for most, which have no subvolumes of
    // their own, and `find` ignores the failures.
    [directory, ...isNested, '-prune', '-execdir', 'btrfs', '-q', 'subvolume', 'delete', '{}', ';'],
    // Nothing can be deleted from a subvolume that its owner has made read-only.
    [directory, ...forEach, 'property', 'set', '-f', '-ts', '{}', 'ro', 'false', ';'],
    [directory, '-depth', ...forEach, 'subvolume', 'delete', '{}', ';'],
  ];
}

/**
 * Deletes a subvolume that nothing uses, with any that are nested in it. It succeeds if there is none. The kernel frees
 * the space later, in the background.
 */
export async function deleteSubvolume(subvolume: string): Promise<void> {
  if (!existsSync(subvolume)) return;
  if ((await findNestedSubvolume(subvolume)) !== undefined)
    for (const args of nestedDeletion(subvolume)) await runTool('find', args);
  await runTool('btrfs', ['subvolume', 'delete', '--commit-after', subvolume]);
}

/** Resolves when the space of all deleted subvolumes is free. */
export async function waitForFreedSpace(directory: string, signal: AbortSignal): Promise<void> {
  // The first commit wakes the kernel's cleaner, and the second one releases what it has freed.
  await runTool('btrfs', ['filesystem', 'sync', directory], signal);
  await runTool('btrfs', ['subvolume', 'sync', directory], signal);
  await runTool('btrfs', ['filesystem', 'sync', directory], signal);
}
