/** The entry module of the helper that accesses the volumes of project directories. */
import { fstatSync, mkdirSync, writeFileSync } from 'node:fs';
import { unreachable } from '../../base/index.ts';
import { bindMountSync, serveTask } from '../../os/index.ts';
import type { BindRequest, HelperRequest } from './helper-client.ts';
import { findConflicts, grantAccess, merge } from './merge.ts';
import { openInside } from './open-inside.ts';

const ROOT = '/volume';

/**
 * Bind-mounts a path inside a volume. A container can replace the path with a link at any time, so this mounts the open
 * file descriptor and not the path.
 */
function bind({ directory, subpath, target }: BindRequest): void {
  const fd = openInside(directory, subpath);
  const stats = fstatSync(fd);
  if (stats.isDirectory()) mkdirSync(target);
  else if (stats.isFile() || stats.isSocket()) writeFileSync(target, '');
  else throw new Error(`${subpath} is not a directory, a regular file or a socket`);
  bindMountSync(fd, target);
}

serveTask<HelperRequest, readonly string[]>(async (request, channel) => {
  switch (request.operation) {
    case 'compare':
      return channel.sendValue(findConflicts(ROOT, request.changes));
    case 'merge':
      return await merge(ROOT, request, channel.input);
    case 'grant':
      return grantAccess(ROOT, request);
    case 'bind':
      return bind(request);
    default:
      return unreachable(request);
  }
});
