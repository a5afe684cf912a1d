import type { Stats } from 'node:fs';
import { readlink } from 'node:fs/promises';
import { basename, dirname, join, normalize } from 'node:path/posix';
import { timestamp } from '../../../model/index.ts';
import type { PathStat, UnpackOptions } from '../../port/local.ts';
import type { Container } from '../containers/container.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { decompress } from '../images/layers/decompress.ts';
import { type Found, follow, inside } from './directory-handle.ts';
import { pack, packAll } from './pack.ts';
import { type ContainerRoot, OWN_FILES, openRoot } from './root.ts';
import { unpack } from './unpack.ts';

/** A path as a client asks for it. */
interface Asked {
  /** Absolute, without dots and slashes that mean nothing; latin1, one character per byte. */
  readonly path: string;
  /** What it is called in an archive. */
  readonly name: string;
  /** It ends in a slash or a dot: of a link the directory is meant that it leads to. */
  readonly isDirectory: boolean;
}

export function parsePath(text: string): Asked {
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

/** What is at a path of a container. */
export async function statPath(context: EngineContext, container: Container, path: string): Promise<PathStat> {
  const root = await openRoot(context, container);
  try {
    const asked = parsePath(path);
    const found = await find(root, container, asked);
    return await describe(root, asked, found).finally(() => found.directory.close());
  } finally {
    await root.release();
  }
}

/** What is at a path, and the tar archive of it. The container's files are held until that was read, or its reader ends. */
export async function readPath(
  context: EngineContext,
  container: Container,
  path: string,
  signal: AbortSignal,
): Promise<{ readonly stat: PathStat; readonly archive: AsyncIterable<Uint8Array> }> {
  const asked = parsePath(path);
  const root = await openRoot(context, container);
  try {
    const found = await find(root, container, asked);
    const stat = await describe(root, asked, found);
    context.events.emit(container.record, 'archive-path');
    return { stat, archive: releasing(pack(found, asked.name, signal), [() => found.directory.close(), root.release]) };
  } catch (cause) {
    await root.release();
    throw cause;
  }
}

/** The files of a container without what is mounted over them. */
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

async function* releasing(
  archive: AsyncIterable<Uint8Array>,
  releases: ReadonlyArray<() => Promise<void>>,
): AsyncGenerator<Uint8Array> {
  try {
    yield* archive;
  } finally {
    for (const release of releases) await release();
  }
}

/** Unpacks an archive, plain or compressed, into a directory of a container. */
export async function writePath(
  context: EngineContext,
  container: Container,
  path: string,
  source: AsyncIterable<Buffer>,
  { keepsKinds, givesToUser }: UnpackOptions,
): Promise<void> {
  const asked = parsePath(path);
  const root = await openRoot(context, container);
  try {
    const found = await find(root, container, { ...asked, isDirectory: true });
    await found.directory.close();
    refuseReadOnly(container, found.path);
    const { create, user } = container.record;
    const owner = givesToUser && (create.User ?? '') !== '' ? { owner: user } : {};
    await unpack(
      root.directory,
      found.path,
      decompress(source, () => undefined),
      { keepsKinds, ...owner, check: await sparingMounts(root, container) },
      context.files,
    );
    context.events.emit(container.record, 'extract-to-dir');
  } finally {
    await root.release();
  }
}

async function find(root: ContainerRoot, { record }: Container, { path, isDirectory }: Asked): Promise<Found> {
  const found = await follow(root.directory, path, isDirectory);
  if (found?.stats !== undefined && (!isDirectory || found.stats.isDirectory())) return found;
  await found?.directory.close();
  const shown = Buffer.from(path, 'latin1').toString();
  if (found?.stats !== undefined) throw embeddedError('container-path-no-directory', { path: shown });
  throw embeddedError('container-path-missing', { path: shown, name: record.name });
}

/** The kernel lets whoever is outside a container's namespaces unlink its mount points, and takes the mounts away with them. */
async function sparingMounts(
  root: ContainerRoot,
  container: Container,
): Promise<(path: string, isDirectory: boolean) => void> {
  const points: Found[] = [];
  for (const target of [
    ...container.record.mounts.map((mount) => mount.target),
    ...OWN_FILES.map((name) => `/etc/${name}`),
  ]) {
    const found = await follow(root.directory, Buffer.from(target).toString('latin1'), true);
    await found?.directory.close();
    if (found?.stats !== undefined) points.push(found);
  }
  return (path, isDirectory) => {
    const replaced = points.find((point) =>
      isDirectory ? point.path === path && !point.stats?.isDirectory() : `${point.path}/`.startsWith(`${path}/`),
    );
    if (replaced !== undefined)
      throw embeddedError('container-path-mounted', { path: Buffer.from(replaced.path, 'latin1').toString() });
    refuseReadOnly(container, path);
  };
}

/** A container that does not run has its files mounted for writing, whatever it is itself allowed. */
function refuseReadOnly({ record }: Container, path: string): void {
  const above = record.mounts
    .filter(({ target }) => `${path}/`.startsWith(`${Buffer.from(target).toString('latin1').replace(/\/$/, '')}/`))
    .toSorted((a, b) => b.target.length - a.target.length)[0];
  if (above === undefined && record.create.HostConfig?.ReadonlyRootfs === true)
    throw embeddedError('container-path-read-only', { what: 'container rootfs' });
  if (above !== undefined && above.kind !== 'tmpfs' && above.readOnly)
    throw embeddedError('container-path-read-only', { what: 'mounted volume' });
}

async function describe(root: ContainerRoot, { name }: Asked, found: Found): Promise<PathStat> {
  const { stats } = found;
  if (stats === undefined) throw embeddedError('container-path-missing', { path: found.path, name: '' });
  const linkTarget = stats.isSymbolicLink() ? await targetOf(root, found) : '';
  return { name, size: stats.size, mode: goMode(stats), mtime: timestamp(stats.mtimeMs), linkTarget };
}

/** Where a link leads in the end, also where nothing is there. */
async function targetOf(root: ContainerRoot, { directory, name, path }: Found): Promise<string> {
  const end = await follow(root.directory, path, true);
  await end?.directory.close();
  const target = end?.path ?? join('/', dirname(path), await readlink(inside(directory, name), 'latin1'));
  return Buffer.from(target, 'latin1').toString();
}

/** Go's `fs.FileMode`: permission bits as Unix has them, kinds and the three special bits as it numbers them. */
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
