/**
 * A volume in the pool is a volume of the embedded engine whose directory `_data` is a symbolic link to `data` in a subvolume.
 *
 * Renaming that link moves the data to another volume, as renaming a directory does, so a swap works for both kinds and between them. While
 * the pool is not mounted, the link leads nowhere, and nothing can mistake the volume for an empty one.
 */
import { existsSync } from 'node:fs';
import { lstat, mkdir, readlink, rm, rmdir, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { errorCode, isEmptyHostDirectory, renameDurably, syncDirectory, undefinedIfNotFound } from '../../os/index.ts';
import { disposeOf } from '../copies/deletion.ts';
import { failed, volumeDataError } from '../errors.ts';
import { runTool } from './btrfs.ts';
import type { VolumePool } from './volume-pool.ts';

/**
 * Matches the target of a link into the pool. It is strict, because administrators also replace `_data` with links of
 * their own.
 */
const LINK_TARGET = /\/ruche\/volumes\/[0-9a-f]{24}\/data$/;

/** Returns the subvolume behind the directory of a volume, or `undefined` if that is not in the pool. */
export async function subvolumeOf(directory: string): Promise<string | undefined> {
  // Unlike `lstat`, this reads no attributes of a file share that may be mounted on the directory.
  const target = await readlink(directory).catch((error: unknown) =>
    errorCode(error) === 'EINVAL' ? undefined : undefinedIfNotFound(error),
  );
  return target !== undefined && LINK_TARGET.test(target) ? dirname(target) : undefined;
}

export async function isPooled(directory: string): Promise<boolean> {
  return (await subvolumeOf(directory)) !== undefined;
}

/** @throws {RucheError} `volume-pool-unavailable` if a volume is in a pool that is not mounted. */
export async function requireReachable(name: string, directory: string): Promise<void> {
  if ((await isPooled(directory)) && !existsSync(directory)) throw volumeDataError('volume-pool-unavailable', { name });
}

/** Reports whether the directory of a volume links to data that is gone, such as after the loss of the pool's file. */
export async function isLost(pool: VolumePool | undefined, directory: string): Promise<boolean> {
  const subvolume = await subvolumeOf(directory);
  return pool !== undefined && subvolume !== undefined && (await pool.hasLost(subvolume));
}

/** Gives a volume whose data is lost an empty directory in the pool. */
export async function replaceLostData(pool: VolumePool, directory: string): Promise<void> {
  if (!(await isLost(pool, directory))) return;
  // Check for space before removing the broken link. If there is none, the link must stay, because it is how the loss
  // is recognized.
  await pool.requireSpace(0);
  await rm(directory);
  await createPooledData(pool, directory, { sizeBytes: 0 });
}

/** The content of a new volume: either nothing, with room for `sizeBytes`, or a clone of the snapshot at a path. */
export type InitialData = { readonly sizeBytes: number } | { readonly snapshot: string };

/**
 * Returns the directory with a volume's files in a subvolume or a snapshot. Containers get only this subdirectory,
 * because with the top directory they could snapshot the subvolume, or make it read-only.
 */
export const dataOf = (subvolume: string): string => join(subvolume, 'data');

/** Provides the directory of a volume that the engine is about to create. An existing directory stays as it is. */
export async function createPooledData(pool: VolumePool, directory: string, initial: InitialData): Promise<void> {
  if ((await lstat(directory).catch(undefinedIfNotFound)) !== undefined) return;
  if ('sizeBytes' in initial) await pool.requireSpace(initial.sizeBytes);
  const subvolume = await pool.createSubvolume('snapshot' in initial ? initial.snapshot : undefined);
  const data = dataOf(subvolume);
  try {
    await mkdir(data, { recursive: true });
    await runTool('sync', ['--file-system', data]);
    await mkdir(dirname(directory), { recursive: true });
    await symlink(data, directory);
  } catch (error) {
    await disposeOf('incomplete', () => pool.deleteSubvolume(subvolume));
    // If the link exists, another task with this volume has won the race to create it.
    if (errorCode(error) !== 'EEXIST') throw error;
  }
  await syncDirectory(dirname(directory));
}

/** Deletes the directory of a volume if it is in the pool. After a crash, the volume has all its data or no directory. It can be repeated. */
export async function removePooledData(pool: VolumePool, directory: string): Promise<void> {
  const link = `${directory}.removing`;
  const finish = async () => {
    const subvolume = await subvolumeOf(link);
    if (subvolume === undefined) return;
    await pool.deleteSubvolume(subvolume);
    await rm(link);
  };
  await finish();
  if (!(await isPooled(directory))) return;
  await renameDurably(directory, link);
  await finish();
}

/** Gives the data of one volume to another, whose directory must be empty or absent. Either can be in the pool. */
export async function moveData(pool: VolumePool | undefined, from: string, to: string): Promise<void> {
  if (pool !== undefined && (await isPooled(to))) {
    if (!(await isLost(pool, to)) && !(await isEmptyHostDirectory(to))) throw failed(`${to} is not empty`);
    await disposeOf('empty', () => removePooledData(pool, to));
  }
  // Only a directory can replace a directory.
  if (await isPooled(from)) await rmdir(to).catch(undefinedIfNotFound);
  await renameDurably(from, to);
}
