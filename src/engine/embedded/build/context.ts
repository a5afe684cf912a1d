import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { formatBytes, RucheError } from '../../../base/index.ts';
import { type ConfinedTree, runArchiveHelper } from '../archive/run-helper.ts';
import { decompress } from '../images/layers/decompress.ts';
import { readContent, resolveInLayers } from '../rootfs/union.ts';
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
  signal: AbortSignal,
): Promise<string> {
  const context = join(directory, 'context');
  await mkdir(context, { recursive: true });
  const target: ConfinedTree = {
    tree: { name: 'the build context', root: '/context', readOnly: false, mounts: [] },
    jail: { mounts: [{ kind: 'bind', source: context, target: '/context', readOnly: false }] },
  };
  const operation = { kind: 'write', path: '/', noOverwriteDirNonDir: true, owner: { uid: 0, gid: 0 } } as const;
  try {
    await Array.fromAsync(runArchiveHelper(target, operation, { input: decompress(archive), signal }));
  } catch (cause) {
    if (!(cause instanceof RucheError) || cause.code !== 'container-archive-outside') throw cause;
    throw buildError('build-failed', { reason: cause.message.replace(/"\/"$/, 'the build context'), cause });
  }
  const dockerfile = await readInside(context, dockerfilePath);
  if (dockerfile === undefined) throw buildError('build-dockerfile-missing', { path: dockerfilePath });
  await writeFile(join(directory, 'ignore'), (await readInside(context, '.dockerignore')) ?? '');
  return dockerfile.toString();
}

async function readInside(context: string, path: string): Promise<Buffer | undefined> {
  await using entry = await resolveInLayers([context], path);
  if (!entry?.stats.isFile()) return undefined;
  if (entry.stats.size > MAX_DOCKERFILE_BYTES)
    throw buildError('build-failed', { reason: `${path} is larger than ${formatBytes(MAX_DOCKERFILE_BYTES)}` });
  return await readContent(entry);
}
