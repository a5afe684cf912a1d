// runc trusts a container's /dev while it sets the container up, but an image or a volume can choose what is there.
import { lstat, mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { embeddedError } from '../errors.ts';
import { ignoreMissing, pathExists } from '../host/path-exists.ts';
import { inspectProcMounts } from '../security/proc-mounts.ts';
import type { ContainerRecord } from './record.ts';

/**
 * Hides a /dev that is not a directory, as Docker's init layer does. runc creates and removes links in /dev before it
 * changes its root, so it would follow a symlink to the host. Call this before the root is mounted. Afterward, neither
 * the container nor `docker cp` can replace /dev.
 */
export async function ensureDevDirectory(bundle: string, layers: readonly string[]): Promise<void> {
  const upper = join(bundle, 'upper');
  if (!(await hasUnsafeDev([upper, ...layers]))) return;
  await rm(join(upper, 'dev'), { force: true });
  await mkdir(join(upper, 'dev'), { mode: 0o755 });
}

/** Reports whether the layers, topmost first, have a symlink or another file in place of the directory /dev. */
export async function hasUnsafeDev(layers: readonly string[]): Promise<boolean> {
  for (const layer of layers) {
    const stats = await ignoreMissing(lstat(join(layer, 'dev')));
    if (stats === undefined) continue;
    const isWhiteout = stats.isCharacterDevice() && stats.rdev === 0;
    return !stats.isDirectory() && !isWhiteout;
  }
  return false;
}

/**
 * Throws if a volume has defeated the protection of a container's /proc. runc binds /dev/null and a terminal by their
 * paths, which a volume can redirect (CVE-2025-31133 and CVE-2025-52565). Any volume can end up at /dev through a
 * symlink, so this function checks the result instead of the targets. Call it between `runc create` and `runc start`.
 *
 * @param pid The host PID of the container's init process.
 */
export async function checkProcMounts(pid: number, { create, mounts }: ContainerRecord): Promise<void> {
  const { Privileged, PidMode, MaskedPaths, ReadonlyPaths } = create.HostConfig ?? {};
  if (Array.isArray(MaskedPaths) || Array.isArray(ReadonlyPaths)) return;
  const hasChosenProc = mounts.some(({ kind, target }) => kind === 'bind' && target === '/proc');
  if (Privileged || PidMode || hasChosenProc || !mounts.some(({ kind }) => kind === 'volume')) return;
  const { exposed, uncovered } = inspectProcMounts(await readFile(`/proc/${pid}/mountinfo`, 'utf8'));
  const exists = await Promise.all(uncovered.map((path) => pathExists(path)));
  const path = exposed[0] ?? uncovered[exists.indexOf(true)];
  if (path !== undefined)
    throw embeddedError('container-mount-invalid', {
      type: 'volume',
      reason: `the kernel's files would be unprotected at ${path}; do not mount over /dev or /proc`,
    });
}
