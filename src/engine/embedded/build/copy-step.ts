import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { chmod, mkdir, mkdtemp, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Digest, SpooledFile } from '../../../images/index.ts';
import { encodeHeader, readTar } from '../../../images/tar/index.ts';
import { parentStackOf } from '../../../model/index.ts';
import type { JailMount } from '../../../os/index.ts';
import type { CopyOperation, CopySource } from '../archive/helper/protocol.ts';
import { type ConfinedTree, runArchiveHelper } from '../archive/run-helper.ts';
import { readAccounts } from '../containers/accounts.ts';
import { toRawName } from '../rootfs/descriptors.ts';
import { resolveUser } from '../spec/user.ts';
import type { Build } from './build.ts';
import type { BuildContext } from './context.ts';
import { writeLayerArchive } from './layer-archive.ts';
import type { CopyStep, StepSource, UrlSource } from './steps.ts';

const READ_BYTES = 256 * 1024;
/** BuildKit's name for a download whose URL has no path. */
const UNNAMED_FILE = '__unnamed__';

export interface CopyLayer {
  readonly archive: SpooledFile;
  /** A digest of the names, metadata and content in the archive. As in Docker's cache, times do not count. */
  readonly checksum: Digest;
}

/** Writes the layer archive of a step to a temporary file. The archive helper reads all files in a jail. */
export async function writeCopyLayer(
  build: Build,
  context: BuildContext,
  layers: readonly Digest[],
  step: CopyStep,
  sourceLayers: readonly Digest[] | undefined,
): Promise<CopyLayer> {
  const { store, signal } = build;
  const directory = await mkdtemp(join(build.directory, 'copy-'));
  const files = join(directory, 'files');
  await mkdir(files);
  const mounts: JailMount[] = [
    await layersMount(directory, 'image', store.directories(layers)),
    { kind: 'bind', source: files, target: '/files', readOnly: true },
  ];
  if (sourceLayers !== undefined) mounts.push(await layersMount(directory, 'source', store.directories(sourceLayers)));
  else if (readsContext(step))
    mounts.push({ kind: 'bind', source: await context.files(), target: '/source', readOnly: true });
  const sources: CopySource[] = [];
  for (const source of step.sources) sources.push(await provideSource(build, source, join(files, `${sources.length}`)));
  const sourceName = step.from ? `the stage or image ${step.from}` : 'the build context, or excluded by .dockerignore';
  const operation: CopyOperation = {
    kind: 'copy',
    from: { name: sourceName, root: '/source', isContext: readsContext(step) },
    sources,
    destination: toRawName(step.destination),
    excludes: step.excludes ?? [],
    owner: step.owner ? await resolveOwner(build, step.owner, store.directories(layers)) : undefined,
    mode: step.mode,
  };
  const mayUnpack = sources.some((source) => 'mayUnpack' in source && source.mayUnpack);
  const image: ConfinedTree = {
    tree: { name: 'the build', root: '/image', readOnly: true, mounts: [] },
    // The helper runs xz and bzip2 as an unprivileged user, and it must be able to stop them.
    jail: { mounts, extraCapabilities: mayUnpack ? ['setuid', 'setgid', 'kill'] : [] },
    cwd: directory,
  };
  async function* chunks(): AsyncGenerator<Buffer> {
    for await (const output of runArchiveHelper(image, operation, { signal }))
      if (output.kind === 'data') yield output.bytes;
  }
  const hash = createHash('sha256');
  const archive = await writeLayerArchive(join(directory, 'layer.tar'), chunks(), async (written) => {
    for await (const { header, body } of readTar(written)) {
      hash.update(encodeHeader({ ...header, modifiedAt: '0' }));
      for await (const chunk of body()) hash.update(chunk);
    }
  });
  await rm(files, { recursive: true });
  return { archive, checksum: `sha256:${hash.digest('hex')}` as Digest };
}

export function readsContext({ from, sources }: CopyStep): boolean {
  return from === undefined && sources.some((source) => 'path' in source);
}

/** Returns a read-only mount of layers at /`name`. Short symlinks keep its options within the kernel's limit. */
async function layersMount(directory: string, name: string, layers: readonly string[]): Promise<JailMount> {
  await mkdir(join(directory, name, 'empty'), { recursive: true });
  for (const [index, layer] of layers.entries()) await symlink(layer, join(directory, name, `${index}`));
  // Without an upper directory, overlayfs needs at least two lower ones.
  const lower = [...layers.keys(), 'empty'].map((each) => `${name}/${each}`);
  return { kind: 'overlay', options: `lowerdir=${lower.join(':')}`, target: `/${name}` };
}

/** Stores a download or a here-document as `path`, and describes the source to the helper. */
async function provideSource(build: Build, source: StepSource, path: string): Promise<CopySource> {
  if ('path' in source) return { ...source, path: toRawName(source.path) };
  if (source.kind === 'text') await writeFile(path, source.content);
  const name = source.kind === 'text' ? source.name : await download(build, source, path);
  await chmod(path, source.kind === 'text' ? 0o644 : 0o600);
  const fileName = ['', '.', '..'].includes(name) ? UNNAMED_FILE : toRawName(name);
  return {
    kind: 'file',
    file: `/files/${basename(path)}`,
    name: fileName,
    mayUnpack: source.kind === 'url' && source.mayUnpack,
  };
}

/** Downloads and verifies a file, and returns the last name in its URL. */
async function download({ images, options, signal }: Build, source: UrlSource, path: string): Promise<string> {
  const url = new URL(source.url);
  const isUntrusted = parentStackOf(options.stack) !== undefined;
  const { status, headers, body } = await images.download(url, { isUntrusted, signal });
  if (status !== 200) {
    await body.dump();
    throw new Error(`the server responded with status ${status}`);
  }
  await writeFile(path, body);
  if (source.checksum !== undefined) await verifyChecksum(path, source.checksum, signal);
  const modifiedAt = new Date(Date.parse(headers.get('last-modified') ?? '') || 0);
  await utimes(path, modifiedAt, modifiedAt);
  return basename(decodeURIComponent(url.pathname));
}

async function verifyChecksum(path: string, expected: string, signal: AbortSignal): Promise<void> {
  const [algorithm = ''] = expected.split(':');
  const hash = createHash(algorithm);
  for await (const chunk of createReadStream(path, { signal, highWaterMark: READ_BYTES })) hash.update(chunk);
  const actual = `${algorithm}:${hash.digest('hex')}`;
  if (actual !== expected) throw new Error(`digest mismatch: the download has the checksum ${actual}`);
}

/** Resolves `--chown`. Without a group, a name gets its primary group, and a number is also the group's ID. */
async function resolveOwner(
  { write }: Build,
  owner: string,
  layers: readonly string[],
): Promise<{ uid: number; gid: number }> {
  const accounts = await readAccounts(layers);
  // Real Dockerfiles depend on BuildKit's rule that an unknown name is no error.
  const known = async (name: string, file: keyof typeof accounts) => {
    if (name === 'root') return '0';
    if (/^\d*$/.test(name) || accounts[file].split('\n').some((line) => line.trim().startsWith(`${name}:`)))
      return name;
    const fallback = file === 'passwd' ? 'root' : "the user's group";
    await write(`[Warning] ${name} is not in the image's /etc/${file}, so ${fallback} is used instead\n`);
    return '';
  };
  const [userName = '', groupName = ''] = owner.split(':');
  const user = (await known(userName, 'passwd')) || '0';
  const group = (await known(groupName, 'group')) || (/^\d+$/.test(user) ? user : '');
  const { uid, gid } = resolveUser(`${user}:${group}`, [], accounts);
  return { uid, gid };
}
