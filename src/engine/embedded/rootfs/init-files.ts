// Docker puts an init layer between an image and its container, and programs rely on its files. They go into the writable layer here,
// which saves a lower directory in every overlay mount.
import type { Stats } from 'node:fs';
import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import type { FileStep } from '../host/file-worker.ts';
import { ignoreMissing } from '../host/path-exists.ts';

/** Programs such as Testcontainers look for this file to learn that they run in a container. */
const CONTAINER_MARKER = '/.dockerenv';
/** `df`, `mount` and many libraries read the mounts from this link. */
const MOUNT_TABLE = '/etc/mtab';

/** These are not changes of the container, so `docker diff` and `docker commit` leave them out. */
export const INIT_FILES: readonly string[] = [CONTAINER_MARKER, MOUNT_TABLE];

/**
 * Returns the steps that add Docker's files to an empty writable layer. They hide those of the image, as in Docker.
 *
 * @param layers The image's layers, topmost first.
 * @param mountTargets A path that gets a mount is left alone, because the mount would follow the link into /proc.
 */
export async function initFileSteps(
  upper: string,
  layers: readonly string[],
  mountTargets: readonly string[],
): Promise<FileStep[]> {
  const steps: FileStep[] = [];
  if (!mountTargets.includes(CONTAINER_MARKER))
    steps.push({ kind: 'file', path: join(upper, CONTAINER_MARKER), text: '', mode: 0o755 });

  const etc = await findTopmost(layers, 'etc');
  // A directory in the writable layer would hide an /etc that is a link, with all files behind it.
  if (mountTargets.includes(MOUNT_TABLE) || etc?.isDirectory() === false) return steps;
  // overlayfs shows the owner and the mode of the topmost directory, so these must be the image's.
  const { uid, gid, mode } = etc ?? { uid: 0, gid: 0, mode: 0o755 };
  steps.push(
    { kind: 'directory', path: join(upper, 'etc'), mode: mode & 0o7777, owner: { uid, gid } },
    { kind: 'link', path: join(upper, MOUNT_TABLE), target: '/proc/mounts' },
  );
  return steps;
}

/** Returns the entry of the root directory that the layers show, topmost first, without following a link. */
export async function findTopmost(layers: readonly string[], name: string): Promise<Stats | undefined> {
  for (const layer of layers) {
    const stats = await ignoreMissing(lstat(join(layer, name)));
    if (stats === undefined) continue;
    const isWhiteout = stats.isCharacterDevice() && stats.rdev === 0;
    return isWhiteout ? undefined : stats;
  }
  return undefined;
}
