/** The entry module of the helper that accesses the volumes of project directories. */
import { fstatSync, mkdirSync, openSync, readlinkSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { unreachable } from '../../base/index.ts';
import { execOutput, serveTask } from '../../os/index.ts';
import type { BindRequest, HelperRequest } from './helper-client.ts';
import { findConflicts, grantAccess, merge } from './merge.ts';

const ROOT = '/volume';
/** Opens a file of any type without reading it. Node.js has no constant for this flag. */
const O_PATH = 0o10000000;

/** A container can replace the path with a link at any time, so this checks the open file, and then mounts that very file. */
async function bind({ directory, subpath, target }: BindRequest): Promise<void> {
  const fd = openSync(join(directory, subpath), O_PATH);
  const stats = fstatSync(fd);
  const isInside = `${readlinkSync(`/proc/self/fd/${fd}`)}/`.startsWith(`${realpathSync(directory)}/`);
  if (!isInside) throw new Error(`a symbolic link leads from ${subpath} out of the volume`);
  if (stats.isDirectory()) mkdirSync(target);
  else if (stats.isFile() || stats.isSocket()) writeFileSync(target, '');
  else throw new Error(`${subpath} is not a directory, a regular file or a socket`);
  await execOutput('mount', ['-n', '--no-canonicalize', '--bind', '/proc/self/fd/3', target], { inheritFds: [fd] });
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
      return await bind(request);
    default:
      return unreachable(request);
  }
});
