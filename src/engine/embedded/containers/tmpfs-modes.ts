import { chmod, statfs } from 'node:fs/promises';
import { embeddedError } from '../errors.ts';
import { resolveInLayers } from '../rootfs/union.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';

/** The statfs(2) magic number of tmpfs. */
const TMPFS_MAGIC = 0x0102_1994;

/**
 * Sets the requested modes of a container's writable tmpfs mounts. Before version 1.1.8, runc replaces the mode with that
 * of the image's directory. Call this between `runc create` and `runc start`.
 *
 * @param pid The host PID of the container's init process.
 */
export async function applyTmpfsModes(pid: number, mounts: readonly ResolvedMount[]): Promise<void> {
  for (const mount of mounts) {
    if (mount.kind !== 'tmpfs' || mount.options.includes('ro')) continue;
    const mode = mount.options.findLast((option) => option.startsWith('mode='))?.slice('mode='.length);
    if (mode === undefined) continue;
    await using entry = await resolveInLayers([`/proc/${pid}/root`], mount.target);
    // Another container may have replaced the path in a shared volume with a symlink.
    if (entry === undefined || !entry.stats.isDirectory() || (await statfs(entry.hostPath)).type !== TMPFS_MAGIC)
      throw embeddedError('container-mount-invalid', { type: 'tmpfs', reason: `${mount.target} was replaced` });
    await chmod(entry.hostPath, Number.parseInt(mode, 8));
  }
}
