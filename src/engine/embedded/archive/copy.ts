import type { Stats } from 'node:fs';
import { readlink } from 'node:fs/promises';
import { basename, dirname, join, normalize } from 'node:path/posix';
import { timestamp } from '../../../model/index.ts';
import type { PathStat, UnpackOptions } from '../../interface/local.ts';
import type { Container } from '../containers/container.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { decompress } from '../images/layers/decompress.ts';
import { pathAt, type ResolvedPath, resolveInRoot } from './directory-handle.ts';
import { pack, packAll } from './pack.ts';
import { type ContainerRoot, MANAGED_FILES, openRoot } from './root.ts';
import { unpack } from './unpack.ts';

/** A parsed path from a client request. */
interface RequestedPath {
  /** The normalized absolute path, encoded as latin1 (one character per byte). */
  readonly path: string;
  /** The entry name to use in an archive. */
  readonly name: string;
  /** True if the path ends in a slash or a dot. A symlink then refers to the directory that it points to. */
  readonly isDirectory: boolean;
}

export function parsePath(text: string): RequestedPath {
  if (text === '') throw embeddedError('container-path-empty');
  const path = Buffer.from(normalize(`/${text}`)).toString('latin1');
  const isDot = /(^|\/)\.$/.test(text);
  const cleaned = path.length > 1 ? path.replace(/\/$/, '') : path;
  return {
    path: cleaned,
    name: isDot ? '.' : basename(normalize(`/${text}`)) || '/',
    isDirectory: /(^|\/)\.?$/.test(text),
  };
}

/** Returns the metadata of a path in a container. */
export async function statPath(context: EngineContext, container: Container, path: string): Promise<PathStat> {
  const root = await openRoot(context, container);
  try {
    const requested = parsePath(path);
    const found = await resolveExisting(root, container, requested);
    return await toPathStat(root, requested, found).finally(() => found.directory.close());
  } finally {
    await root.release();
  }
}

/** Returns a path's metadata and tar archive. The container's root stays open until the reader finishes or stops. */
export async function readPath(
  context: EngineContext,
  container: Container,
  path: string,
  signal: AbortSignal,
): Promise<{ readonly stat: PathStat; readonly archive: AsyncIterable<Uint8Array> }> {
  const requested = parsePath(path);
  const root = await openRoot(context, container);
  try {
    const found = await resolveExisting(root, container, requested);
    const stat = await toPathStat(root, requested, found);
    context.events.emit(container.record, 'archive-path');
    return {
      stat,
      archive: withCleanup(pack(found, requested.name, signal), [() => found.directory.close(), root.release]),
    };
  } catch (cause) {
    await root.release();
    throw cause;
  }
}

/** Streams a container's file system as a tar archive, without its mounts. */
export async function* exportFiles(
  context: EngineContext,
  container: Container,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const root = await openRoot(context, container, 'bare');
  try {
    yield* packAll(root.directory, signal);
    context.events.emit(container.record, 'export');
  } finally {
    await root.release();
  }
}

async function* withCleanup(
  archive: AsyncIterable<Uint8Array>,
  cleanups: ReadonlyArray<() => Promise<void>>,
): AsyncGenerator<Uint8Array> {
  try {
    yield* archive;
  } finally {
    for (const release of cleanups) await release();
  }
}

/** Unpacks a plain or compressed archive into a directory of a container. */
export async function writePath(
  context: EngineContext,
  container: Container,
  path: string,
  source: AsyncIterable<Buffer>,
  { noOverwriteDirNonDir, chownToContainerUser }: UnpackOptions,
): Promise<void> {
  const requested = parsePath(path);
  const root = await openRoot(context, container);
  try {
    const found = await resolveExisting(root, container, { ...requested, isDirectory: true });
    await found.directory.close();
    requireWritable(container, found.path);
    const { create, user } = container.record;
    const owner = chownToContainerUser && (create.User ?? '') !== '' ? { owner: user } : {};
    await unpack(
      root.directory,
      found.path,
      decompress(source, () => undefined),
      { noOverwriteDirNonDir, ...owner, check: await createMountGuard(root, container) },
      context.files,
    );
    context.events.emit(container.record, 'extract-to-dir');
  } finally {
    await root.release();
  }
}

async function resolveExisting(
  root: ContainerRoot,
  { record }: Container,
  { path, isDirectory }: RequestedPath,
): Promise<ResolvedPath> {
  const found = await resolveInRoot(root.directory, path, isDirectory);
  if (found?.stats !== undefined && (!isDirectory || found.stats.isDirectory())) return found;
  await found?.directory.close();
  const displayPath = Buffer.from(path, 'latin1').toString();
  if (found?.stats !== undefined) throw embeddedError('container-path-not-directory', { path: displayPath });
  throw embeddedError('container-path-missing', { path: displayPath, name: record.name });
}

/**
 * Returns a check that rejects entries that would replace a mount point or write to a read-only mount. The kernel
 * allows a process outside the container's namespaces to unlink its mount points, which detaches the mounts.
 */
async function createMountGuard(
  root: ContainerRoot,
  container: Container,
): Promise<(path: string, isDirectory: boolean) => void> {
  const mountPoints: ResolvedPath[] = [];
  for (const target of [
    ...container.record.mounts.map((mount) => mount.target),
    ...MANAGED_FILES.map((name) => `/etc/${name}`),
  ]) {
    const found = await resolveInRoot(root.directory, Buffer.from(target).toString('latin1'), true);
    await found?.directory.close();
    if (found?.stats !== undefined) mountPoints.push(found);
  }
  return (path, isDirectory) => {
    const replaced = mountPoints.find((point) =>
      isDirectory ? point.path === path && !point.stats?.isDirectory() : `${point.path}/`.startsWith(`${path}/`),
    );
    if (replaced !== undefined)
      throw embeddedError('container-path-mounted', { path: Buffer.from(replaced.path, 'latin1').toString() });
    requireWritable(container, path);
  };
}

/** Throws if the path is read-only. The kernel cannot enforce this, because a stopped container is mounted writable. */
function requireWritable({ record }: Container, path: string): void {
  const enclosingMount = record.mounts
    .filter(({ target }) => `${path}/`.startsWith(`${Buffer.from(target).toString('latin1').replace(/\/$/, '')}/`))
    .toSorted((a, b) => b.target.length - a.target.length)[0];
  if (enclosingMount === undefined && record.create.HostConfig?.ReadonlyRootfs === true)
    throw embeddedError('container-path-read-only', { what: 'container rootfs' });
  if (enclosingMount !== undefined && enclosingMount.kind !== 'tmpfs' && enclosingMount.readOnly)
    throw embeddedError('container-path-read-only', { what: 'mounted volume' });
}

async function toPathStat(root: ContainerRoot, { name }: RequestedPath, found: ResolvedPath): Promise<PathStat> {
  const { stats } = found;
  if (stats === undefined) throw embeddedError('container-path-missing', { path: found.path, name: '' });
  const linkTarget = stats.isSymbolicLink() ? await resolveLinkTarget(root, found) : '';
  return { name, size: stats.size, mode: goMode(stats), mtime: timestamp(stats.mtimeMs), linkTarget };
}

/** Returns the final target of a symlink, even if the target does not exist. */
async function resolveLinkTarget(root: ContainerRoot, { directory, name, path }: ResolvedPath): Promise<string> {
  const resolved = await resolveInRoot(root.directory, path, true);
  await resolved?.directory.close();
  const target = resolved?.path ?? join('/', dirname(path), await readlink(pathAt(directory, name), 'latin1'));
  return Buffer.from(target, 'latin1').toString();
}

/** Converts a mode to Go's `fs.FileMode`, which has its own bits for file types, setuid, setgid and sticky. */
export function goMode(stats: Stats): number {
  const bits: ReadonlyArray<readonly [isSet: boolean, bit: number]> = [
    [stats.isDirectory(), 31],
    [stats.isSymbolicLink(), 27],
    [stats.isBlockDevice() || stats.isCharacterDevice(), 26],
    [stats.isFIFO(), 25],
    [stats.isSocket(), 24],
    [(stats.mode & 0o4000) !== 0, 23],
    [(stats.mode & 0o2000) !== 0, 22],
    [stats.isCharacterDevice(), 21],
    [(stats.mode & 0o1000) !== 0, 20],
  ];
  return bits.reduce((sum, [isSet, bit]) => (isSet ? sum + 2 ** bit : sum), stats.mode & 0o777);
}
