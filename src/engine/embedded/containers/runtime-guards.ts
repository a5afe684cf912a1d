// runc trusts a container's /dev while it sets the container up, but an image or a volume can choose what is there.
import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { readHostLink } from '../../../os/index.ts';
import { engineError } from '../../errors.ts';
import { layerLinks } from '../../mount-targets/layer-links.ts';
import { isFromVolume, isKernelPath, resolveMountTargets } from '../../mount-targets/resolve.ts';
import { embeddedError } from '../errors.ts';
import { pathExists } from '../host/path-exists.ts';
import { findTopmost } from '../rootfs/init-files.ts';
import { findMissingMount, inspectProcMounts } from '../security/proc-mounts.ts';
import type { ContainerRecord } from './record.ts';

/**
 * Hides a /dev that is not a directory, as Docker's init layer does. runc creates and removes links in /dev before it
 * changes its root, so it would follow a symlink to the host. Call this before the root is mounted. Afterward, neither
 * the container nor `docker cp` can replace /dev.
 */
export async function ensureDevDirectory(bundle: string, layers: readonly string[]): Promise<void> {
  const upper = join(bundle, 'upper');
  const dev = await findTopmost([upper, ...layers], 'dev');
  if (dev === undefined || dev.isDirectory()) return;
  await rm(join(upper, 'dev'), { force: true });
  await mkdir(join(upper, 'dev'), { mode: 0o755 });
}

/**
 * Returns the mount points that runc will use. Call it after the volumes are mounted on the host.
 *
 * @throws {RucheError} `mount-target-unsafe`.
 */
export function checkMountTargets(bundle: string, { create, image, mounts }: ContainerRecord): Promise<string[]> {
  return resolveMountTargets({
    mounts,
    isPrivileged: create.HostConfig?.Privileged === true,
    hasInit: create.HostConfig?.Init === true,
    readRootLink: layerLinks([join(bundle, 'upper'), ...image.layers]),
    readHostLink,
  });
}

/**
 * Throws unless the mounts are where `checkMountTargets` expected them. Another container may have replaced a directory of a shared
 * volume with a symlink since. Call it between `runc create` and `runc start`, when no code of the image has run yet.
 *
 * @param pid The host PID of the container's init process.
 */
export async function verifyMounts(
  pid: number,
  record: ContainerRecord,
  mountPoints: readonly string[],
): Promise<void> {
  const { create, mounts } = record;
  if (mounts.length === 0) return;
  const mountInfo = await readFile(`/proc/${pid}/mountinfo`, 'utf8');
  // The kernel's symlinks can move a mount within /proc and /sys.
  const expected = mountPoints.filter((path) => !isKernelPath(path));
  // The engine's own /dev/shm must not stand in for a mount that a symlink was expected to put there.
  if (create.HostConfig?.IpcMode !== 'none' && !mounts.some(({ target }) => target === '/dev/shm'))
    expected.push('/dev/shm');
  const target = findMissingMount(mountInfo, expected);
  if (target !== undefined)
    throw engineError('mount-target-unsafe', { target, reason: 'its path changed while the container was starting' });
  await checkProcMounts(mountInfo, record);
}

/** runc protects /proc by binding /dev/null and a terminal by their paths (CVE-2025-31133 and CVE-2025-52565). This checks the result. */
async function checkProcMounts(mountInfo: string, { create, mounts }: ContainerRecord): Promise<void> {
  const { Privileged, PidMode, MaskedPaths, ReadonlyPaths } = create.HostConfig ?? {};
  if (Array.isArray(MaskedPaths) || Array.isArray(ReadonlyPaths)) return;
  const hasChosenProc = mounts.some(({ kind, target }) => kind === 'bind' && target === '/proc');
  if (Privileged || PidMode || hasChosenProc || !mounts.some(isFromVolume)) return;
  const { exposed, uncovered } = inspectProcMounts(mountInfo);
  const exists = await Promise.all(uncovered.map((path) => pathExists(path)));
  const path = exposed[0] ?? uncovered[exists.indexOf(true)];
  if (path !== undefined)
    throw embeddedError('container-mount-invalid', {
      type: 'volume',
      reason: `the kernel's files would be unprotected at ${path}; do not mount over /dev or /proc`,
    });
}
