import { type FileHandle, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { formatBytes, RucheError } from '../../../base/index.ts';
import { openRootDirectory, pathAt, resolveInRoot } from '../archive/directory-handle.ts';
import { unpack } from '../archive/unpack.ts';
import type { FileWorker } from '../host/file-worker.ts';
import { decompress } from '../images/layers/decompress.ts';
import { buildError } from './errors.ts';

const MAX_DOCKERFILE_BYTES = 1024 * 1024;

/**
 * Unpacks a build context into `directory`/context, and returns the text of its Dockerfile.
 *
 * The ignore file is copied to `directory`/ignore, because buildah would follow a symlink to the host.
 */
export async function unpackContext(
  archive: AsyncIterable<Buffer>,
  directory: string,
  dockerfilePath: string,
  files: FileWorker,
): Promise<string> {
  await mkdir(join(directory, 'context'), { recursive: true });
  const root = await openRootDirectory(join(directory, 'context'));
  try {
    await unpack(root, '/', decompress(archive), { noOverwriteDirNonDir: true, owner: { uid: 0, gid: 0 } }, files);
    const dockerfile = await readInside(root, dockerfilePath);
    if (dockerfile === undefined) throw buildError('build-dockerfile-missing', { path: dockerfilePath });
    await writeFile(join(directory, 'ignore'), (await readInside(root, '.dockerignore')) ?? '');
    return dockerfile.toString();
  } catch (cause) {
    if (!(cause instanceof RucheError) || cause.code !== 'container-archive-outside') throw cause;
    throw buildError('build-failed', { reason: `${cause.params.name} is outside of the build context`, cause });
  } finally {
    await root.close();
  }
}

async function readInside(root: FileHandle, path: string): Promise<Buffer | undefined> {
  const found = await resolveInRoot(root, Buffer.from(path).toString('latin1'), true);
  try {
    if (!found?.stats?.isFile()) return undefined;
    if (found.stats.size > MAX_DOCKERFILE_BYTES)
      throw buildError('build-failed', { reason: `${path} is larger than ${formatBytes(MAX_DOCKERFILE_BYTES)}` });
    return await readFile(pathAt(found.directory, found.name));
  } finally {
    await found?.directory.close();
  }
}
