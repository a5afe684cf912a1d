import { existsSync } from 'node:fs';
import { RucheError } from '../../../../base/index.ts';
import { systemErrorCode } from '../../../errors.ts';
import { embeddedError } from '../../errors.ts';
import { displayName } from '../../rootfs/descriptors.ts';
import type { FileTree } from './file-tree.ts';
import type { TreeMount } from './protocol.ts';

/** A mount whose target has been resolved in the tree. */
export interface MountPoint {
  readonly path: string;
  readonly isDirectory: boolean;
  readonly readOnly: boolean;
}

/** Resolves the targets of mounts, parents first, and attaches those that have a source. */
export function resolveMounts(tree: FileTree, mounts: readonly TreeMount[]): MountPoint[] {
  const depth = ({ target }: TreeMount): number => target.split('/').length;
  const points: MountPoint[] = [];
  for (const { target, source, readOnly } of mounts.toSorted((a, b) => depth(a) - depth(b))) {
    // Files can still be copied after the source of a mount was deleted.
    if (source !== undefined && !existsSync(source)) continue;
    try {
      // A container that has never run lacks the parents that runc would create.
      using location = tree.resolve(target, {
        followLast: true,
        ...(source !== undefined && { onMissing: () => undefined }),
      });
      if (location === undefined || location.path === '/') continue;
      if (source !== undefined) tree.attach(location.path, source);
      using entry = tree.open(location.directory, location.name);
      points.push({ path: location.path, isDirectory: entry?.stats.isDirectory() ?? true, readOnly });
    } catch (cause) {
      // No path can reach a mount whose own target cannot be resolved. The other files must stay accessible.
      const isUnreachable =
        cause instanceof RucheError || ['EROFS', 'ENAMETOOLONG'].includes(systemErrorCode(cause) ?? '');
      if (!isUnreachable) throw cause;
    }
  }
  return points;
}

const isWithin = (path: string, directory: string): boolean => `${path}/`.startsWith(`${directory}/`);

/**
 * Throws if writing an entry would replace a mount point or change a read-only mount. The kernel allows a process outside the container's
 * namespaces to unlink its mount points, which detaches the mounts. The root of a stopped container is always mounted writable.
 */
export function checkWrite(
  points: readonly MountPoint[],
  isRootReadOnly: boolean,
  path: string,
  isDirectory: boolean,
): void {
  // A copy can outlast a restart of the container, and runc would follow a new symlink at /dev to the host.
  if (path === '/dev' && !isDirectory) throw embeddedError('container-path-mounted', { path });
  const replaced = points.find((point) =>
    isDirectory ? point.path === path && !point.isDirectory : isWithin(point.path, path),
  );
  if (replaced !== undefined) throw embeddedError('container-path-mounted', { path: displayName(replaced.path) });
  const enclosing = points
    .filter((point) => isWithin(path, point.path))
    .toSorted((a, b) => a.path.length - b.path.length)
    .at(-1);
  if (enclosing?.readOnly) throw embeddedError('container-path-read-only', { what: 'mounted volume' });
  if (enclosing === undefined && isRootReadOnly)
    throw embeddedError('container-path-read-only', { what: 'container rootfs' });
}
