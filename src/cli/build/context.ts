/** Packs the context of a build, as the docker CLI does. */
import { createReadStream } from 'node:fs';
import { lstat, readdir, readFile, readlink, realpath } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import type { StackBuild } from '../../compose/index.ts';
import { BARE_HEADER, END_OF_ARCHIVE, encodeHeader, PathPatterns, padding } from '../../images/tar/index.ts';
import { readIfExists } from '../../os/index.ts';
import { deployBuildError } from './errors.ts';

const IGNORE_FILE = '.dockerignore';
/** The name in the archive of a Dockerfile that is not sent as a file of the context. */
const ADDED_DOCKERFILE = '.dockerfile.ruche';

export interface PackedContext {
  /** The path of the Dockerfile in the archive. */
  readonly dockerfile: string;
  /** A tar archive. Reading it fails if a file is unreadable or shrinks. */
  readonly archive: AsyncIterable<Buffer>;
}

/** Selects the files of a context. As in BuildKit, `<Dockerfile>.dockerignore` takes the place of `.dockerignore`. */
export async function packContext(
  build: Pick<StackBuild, 'context' | 'dockerfile' | 'dockerfile_inline'>,
): Promise<PackedContext> {
  const root = await realpath(build.context);
  const commonRules = (await readIfExists(join(root, IGNORE_FILE))) ?? '';
  if (build.dockerfile_inline !== undefined) return withDockerfile(root, commonRules, build.dockerfile_inline);
  const path = await findDockerfile(resolve(build.context, build.dockerfile ?? 'Dockerfile'));
  const ownRules = await readIfExists(`${path}${IGNORE_FILE}`);
  const dockerfile = relative(root, await realpath(path));
  if (ownRules !== undefined || dockerfile.startsWith('../'))
    return withDockerfile(root, ownRules ?? commonRules, await readFile(path, 'utf8'));
  // The daemon needs these two files. It removes them from the context if they are ignored.
  const rules = `${commonRules}\n!${IGNORE_FILE}\n!${dockerfile.replaceAll(/[*?[\\]/g, '\\$&')}`;
  return { dockerfile, archive: pack(root, rules, {}) };
}

/** Docker also accepts the default name in lowercase. */
async function findDockerfile(path: string): Promise<string> {
  for (const candidate of [path, path.replace(/\/Dockerfile$/, '/dockerfile')])
    if ((await readIfExists(candidate)) !== undefined) return candidate;
  throw deployBuildError('deploy-build-stopped', { reason: `the Dockerfile ${path} does not exist` });
}

/** Adds a Dockerfile, and an ignore file that makes the daemon remove both again. */
function withDockerfile(root: string, rules: string, text: string): PackedContext {
  const addedNames = `${IGNORE_FILE}\n${ADDED_DOCKERFILE}`;
  const added = { [ADDED_DOCKERFILE]: text, [IGNORE_FILE]: addedNames };
  return { dockerfile: ADDED_DOCKERFILE, archive: pack(root, `${rules}\n${addedNames}`, added) };
}

async function* pack(root: string, rules: string, added: Readonly<Record<string, string>>): AsyncGenerator<Buffer> {
  for await (const path of listFiles(root, '', PathPatterns.ofIgnoreFile(rules))) yield* packFile(root, path);
  for (const [name, text] of Object.entries(added)) {
    const bytes = Buffer.from(text);
    yield Buffer.concat([
      encodeHeader({ ...BARE_HEADER, name, sizeBytes: bytes.length }),
      bytes,
      padding(bytes.length),
    ]);
  }
  yield END_OF_ARCHIVE;
}

/** Returns where a file of the context is. A name need not be UTF-8, so `rawPath` has one character for each byte, as in a tar header. */
function locate(root: string, rawPath: string): Buffer {
  return Buffer.concat([Buffer.from(`${root}/`), Buffer.from(rawPath, 'latin1')]);
}

/** Yields the raw paths that are not ignored, each after its parents. It follows no symlinks. */
async function* listFiles(root: string, directory: string, ignored: PathPatterns): AsyncGenerator<string> {
  const entries = await readdir(locate(root, directory), { withFileTypes: true, encoding: 'buffer' });
  for (const entry of entries.sort((a, b) => a.name.compare(b.name))) {
    const path = join(directory, entry.name.toString('latin1'));
    const text = Buffer.from(path, 'latin1').toString();
    let isListed = !ignored.matches(text);
    if (isListed) yield path;
    if (!entry.isDirectory() || ignored.matchesTree(text)) continue;
    for await (const child of listFiles(root, path, ignored)) {
      if (!isListed) yield path;
      isListed = true;
      yield child;
    }
  }
}

/** Sockets and devices are left out. */
async function* packFile(root: string, name: string): AsyncGenerator<Buffer> {
  const path = locate(root, name);
  const stats = await lstat(path);
  const modifiedAt = String(Math.max(0, Math.floor(stats.mtimeMs / 1000)));
  const header = { ...BARE_HEADER, name, mode: stats.mode & 0o7777, modifiedAt };
  if (stats.isDirectory()) yield encodeHeader({ ...header, kind: 'directory' });
  if (stats.isFIFO()) yield encodeHeader({ ...header, kind: 'fifo' });
  if (stats.isSymbolicLink())
    yield encodeHeader({ ...header, kind: 'symlink', linkName: await readlink(path, 'latin1') });
  if (!stats.isFile()) return;
  yield encodeHeader({ ...header, sizeBytes: stats.size });
  if (stats.size === 0) return;
  const content = createReadStream(path, { end: stats.size - 1 });
  yield* content;
  if (content.bytesRead !== stats.size)
    throw deployBuildError('deploy-build-stopped', { reason: `${path} changed while it was being read` });
  yield padding(stats.size);
}
