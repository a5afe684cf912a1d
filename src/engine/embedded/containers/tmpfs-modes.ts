import { chmod, statfs } from 'node:fs/promises';
import { runTask, TOOL_ENVIRONMENT } from '../../../os/index.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { resolveInLayers } from '../rootfs/union.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';
import { foreignSources } from './mounts.ts';

/** The statfs(2) magic number of tmpfs. */
const TMPFS_MAGIC = 0x0102_1994;
const STALL_TIMEOUT_MS = 30_000;

interface TmpfsModes {
  readonly pid: number;
  readonly modes: ReadonlyArray<{ readonly target: string; readonly mode: number }>;
}

/**
 * Sets the requested modes of a container's writable tmpfs mounts. Before version 1.1.8, runc replaces the mode with that
 * of the image's directory. Call this between `runc create` and `runc start`.
 *
 * @param pid The host PID of the container's init process.
 */
export async function applyTmpfsModes(
  context: EngineContext,
  pid: number,
  mounts: readonly ResolvedMount[],
): Promise<void> {
  const modes = mounts.flatMap((mount) => {
    if (mount.kind !== 'tmpfs' || mount.options.includes('ro')) return [];
    const mode = mount.options.findLast((option) => option.startsWith('mode='))?.slice('mode='.length);
    return mode === undefined ? [] : [{ target: mount.target, mode: Number.parseInt(mode, 8) }];
  });
  if (modes.length === 0) return;
  if (foreignSources(context, mounts).length === 0) return await setTmpfsModes({ pid, modes });
  // The path to a tmpfs may lead through another mount, which may hang.
  const options = {
    what: 'setting the modes of tmpfs mounts',
    env: TOOL_ENVIRONMENT,
    stallTimeoutMs: STALL_TIMEOUT_MS,
  };
  await Array.fromAsync(runTask('tmpfs-modes', { pid, modes }, options));
}

/** Does the work of `applyTmpfsModes` in the calling process. */
export async function setTmpfsModes({ pid, modes }: TmpfsModes): Promise<void> {
  for (const { target, mode } of modes) {
    await using entry = await resolveInLayers([`/proc/${pid}/root`], target);
    // Another container may have replaced the path in a shared volume with a symlink.
    if (entry === undefined || !entry.stats.isDirectory() || (await statfs(entry.hostPath)).type !== TMPFS_MAGIC)
      throw embeddedError('container-mount-invalid', { type: 'tmpfs', reason: `${target} was replaced` });
    await chmod(entry.hostPath, mode);
  }
}
