import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { resolveInLayers } from '../rootfs/union.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';

const DIRECTORY_FLAGS = constants.O_RDONLY | constants.O_DIRECTORY;

/**
 * Sets the requested modes of a container's writable tmpfs mounts. Before version 1.1.8, runc replaces the mode with that
 * of the image's directory. Call this between `runc create` and `runc start`.
 *
 * @param pid The host PID of the container's init process.
 */
export async function applyTmpfsModes(pid: number, mounts: readonly ResolvedMount[]): Promise<void> {
  const root = `/proc/${pid}/root`;
  for (const mount of mounts) {
    if (mount.kind !== 'tmpfs' || mount.options.includes('ro')) continue;
    const mode = mount.options.findLast((option) => option.startsWith('mode='))?.slice('mode='.length);
    if (mode === undefined) continue;
    const entry = await resolveInLayers([root], mount.target);
    await chmodBelow(root, entry?.path ?? mount.target, Number.parseInt(mode, 8));
  }
}

/** Follows no symlink, because another container could create one in a shared volume to reach a host directory. */
async function chmodBelow(root: string, path: string, mode: number): Promise<void> {
  let directory = await open(root, DIRECTORY_FLAGS);
  try {
    for (const name of path.split('/').slice(1)) {
      const parent = directory;
      directory = await open(`/proc/self/fd/${parent.fd}/${name}`, DIRECTORY_FLAGS | constants.O_NOFOLLOW);
      await parent.close();
    }
    await directory.chmod(mode);
  } finally {
    await directory.close();
  }
}
