/** Reads the context of a build as the docker CLI does, except that tracked files get the same modes in every checkout. */
import { createHash, randomUUID } from 'node:crypto';
import { constants, lstatSync, readdirSync } from 'node:fs';
import { chmod, copyFile, mkdir, readFile, readlink, realpath, symlink, utimes, writeFile } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { decodeText } from '../../../../base/index.ts';
import type { StackBuild } from '../../../../compose/index.ts';
import { BARE_HEADER, END_OF_ARCHIVE, encodeHeader, PathPatterns, padding } from '../../../../images/tar/index.ts';
import { undefinedIfNotFound } from '../../../../os/index.ts';
import type { Repository } from '../checkout/repository.ts';
import { type Chunk, type ContextReader, type Entry, versionOf } from './context-reader.ts';
import { deployBuildError } from './errors.ts';

const IGNORE_FILE = '.dockerignore';
/** The name in the archive of a Dockerfile that is not sent as a file of the context. */
const ADDED_DOCKERFILE = '.dockerfile.ruche';

export interface PackedContext {
  /** The path of the Dockerfile in the archive. */
  readonly dockerfile: string;
  /** Together, they are a tar archive. Some may be empty. */
  readonly chunks: readonly Chunk[];
}

export type ContextKeys = Pick<StackBuild, 'context' | 'dockerfile' | 'dockerfile_inline'>;

export type PathFilter = (path: string) => boolean;

export interface Selection {
  readonly root: string;
  /** The files to leave out, in the syntax of `.dockerignore`. */
  readonly rules: string;
  /** Whether the rules come from `<Dockerfile>.dockerignore`. */
  readonly hasOwnRules?: true;
  /** The path of the Dockerfile among the selected or the added files. */
  readonly dockerfile: string;
  /** The texts of further files, by name. */
  readonly added: Readonly<Record<string, string>>;
}

export async function packContext(
  build: ContextKeys,
  repository: Repository | undefined,
  reader: ContextReader,
): Promise<PackedContext> {
  const selection = await selectFiles(build);
  const added = Object.entries(selection.added).flatMap(([name, text]) => {
    const bytes = Buffer.from(text);
    return [encodeHeader({ ...BARE_HEADER, name, sizeBytes: bytes.length }), bytes, padding(bytes.length)];
  });
  const lastChunk = async () => Buffer.concat([...added, END_OF_ARCHIVE]);
  const chunks = [...reader.chunks(listEntries(selection, repository)), lastChunk];
  return { dockerfile: selection.dockerfile, chunks };
}

export async function readDockerfile(build: ContextKeys): Promise<string> {
  const { root, dockerfile, added } = await selectFiles(build);
  return added[dockerfile] ?? (await readText(join(root, dockerfile)));
}

/**
 * Returns a build from which the docker CLI reads what `packContext` would send. If the context itself does not qualify, as under
 * another umask, the result refers to a copy inside `directory`.
 *
 * @param isBuildKit That builder applies `<Dockerfile>.dockerignore` itself, and keeps the files of earlier builds.
 */
export async function withNormalContext(
  build: StackBuild,
  repository: Repository | undefined,
  directory: string,
  isBuildKit: boolean,
): Promise<StackBuild> {
  const selection = await selectFiles(build);
  const entries = listEntries(selection, repository);
  // On Windows, the docker CLI chooses the modes itself.
  const hasOtherModes =
    process.platform !== 'win32' &&
    entries.some(({ stats, mode }) => !stats.isSymbolicLink() && (stats.mode & 0o7777) !== mode);
  const hasUnreadRules = selection.hasOwnRules && !isBuildKit;
  // The files of additional contexts are not listed, so their earlier transfers cannot be trusted.
  const name = build.additional_contexts === undefined ? transferName(selection.root, entries) : randomUUID();
  if (!hasOtherModes && !hasUnreadRules) return isBuildKit ? await withContextName(build, directory, name) : build;

  const context = join(directory, name);
  await mkdir(context, { recursive: true });
  await chmod(context, 0o755);
  for (const entry of entries) await copyEntry(entry, locate(context, entry.name));
  for (const [name, text] of Object.entries(selection.added))
    await writeFile(join(context, name), text, { flag: 'wx' });
  const { dockerfile_inline, ...others } = build;
  return { ...others, context, dockerfile: selection.dockerfile };
}

/**
 * Returns a name for a context under which BuildKit has no outdated files.
 *
 * BuildKit finds its earlier transfer of a context by the directory's name, and reuses each file whose size and
 * modification time are unchanged. Archives and reproducible builds give different files the same time. So the name
 * depends on the directory's path, and on the change time of each file whose modification time was set. Ordinary edits
 * keep the name, and only their files are transferred.
 */
function transferName(root: string, entries: readonly Entry[]): string {
  const backdated = entries.filter(({ stats }) => stats.isFile() && stats.mtimeMs !== stats.ctimeMs);
  const hash = createHash('sha256').update(root);
  for (const { name, stats } of backdated) hash.update(`\0${name}\0${stats.ctimeMs}`);
  return hash.digest('hex').slice(0, 32);
}

/** Returns a build that reaches its context through a symlink of that name in `directory`. */
export async function withContextName(build: StackBuild, directory: string, name: string): Promise<StackBuild> {
  const context = join(directory, name);
  await mkdir(directory, { recursive: true });
  await symlink(build.context, context, 'junction');
  const dockerfile = build.dockerfile && resolve(build.context, build.dockerfile);
  return { ...build, context, ...(dockerfile && { dockerfile }) };
}

async function copyEntry({ path, stats, mode }: Entry, target: Buffer): Promise<void> {
  if (stats.isSymbolicLink()) await symlink(await readlink(path, 'buffer'), target);
  if (stats.isDirectory()) {
    await mkdir(target);
    // The owner has to fill the copy, and to remove it later.
    await chmod(target, mode | 0o700);
  }
  if (!stats.isFile()) return;
  await copyFile(path, target, constants.COPYFILE_FICLONE | constants.COPYFILE_EXCL);
  await chmod(target, mode);
  await utimes(target, stats.atimeMs / 1000, stats.mtimeMs / 1000);
}

/** As in BuildKit, `<Dockerfile>.dockerignore` takes the place of `.dockerignore`. */
export async function selectFiles(build: ContextKeys): Promise<Selection> {
  const root = await realpath(build.context);
  const commonRules = (await readTextIfExists(join(root, IGNORE_FILE))) ?? '';
  if (build.dockerfile_inline !== undefined) return withDockerfile(root, commonRules, build.dockerfile_inline);
  const path = await findDockerfile(resolve(build.context, build.dockerfile ?? 'Dockerfile'));
  const ownRules = await readTextIfExists(`${path}${IGNORE_FILE}`);
  const dockerfile = relative(root, await realpath(path));
  if (ownRules !== undefined) return { ...withDockerfile(root, ownRules, await readText(path)), hasOwnRules: true };
  if (dockerfile.startsWith('../')) return withDockerfile(root, commonRules, await readText(path));
  // The daemon needs these two files. It removes them from the context if they are ignored.
  const rules = `${commonRules}\n!${IGNORE_FILE}\n!${dockerfile.replaceAll(/[*?[\\]/g, '\\$&')}`;
  return { root, rules, dockerfile, added: {} };
}

async function readText(path: string): Promise<string> {
  return decodeText(await readFile(path), `the file ${path}`);
}

function readTextIfExists(path: string): Promise<string | undefined> {
  return readText(path).catch(undefinedIfNotFound);
}

/** Docker also accepts the default name in lowercase. */
async function findDockerfile(path: string): Promise<string> {
  for (const candidate of [path, path.replace(/\/Dockerfile$/, '/dockerfile')])
    if ((await readTextIfExists(candidate)) !== undefined) return candidate;
  throw deployBuildError('deploy-build-stopped', { reason: `the Dockerfile ${path} does not exist` });
}

/** Adds a Dockerfile, and an ignore file that makes the daemon remove both again. */
function withDockerfile(root: string, rules: string, text: string): Selection {
  const addedNames = `${IGNORE_FILE}\n${ADDED_DOCKERFILE}`;
  const added = { [ADDED_DOCKERFILE]: text, [IGNORE_FILE]: addedNames };
  return { root, rules: `${rules}\n${addedNames}`, dockerfile: ADDED_DOCKERFILE, added };
}

/** Returns where a file of the context is. A name need not be UTF-8, so `rawPath` has one character for each byte, as in a tar header. */
function locate(root: string, rawPath: string): Buffer {
  return Buffer.concat([Buffer.from(`${root}/`), Buffer.from(rawPath, 'latin1')]);
}

export function decode(rawPath: string): string {
  return Buffer.from(rawPath, 'latin1').toString();
}

/** @param isWanted Gets each path in the context. A directory that it rejects is not read. */
export function listEntries(
  { root, rules }: Selection,
  repository: Repository | undefined,
  isWanted: PathFilter = () => true,
): Entry[] {
  return Array.from(listFiles(root, '', PathPatterns.ofIgnoreFile(rules), isWanted), (name) => {
    const path = locate(root, name);
    const stats = lstatSync(path);
    const file = join(root, decode(name));
    const isTracked = repository?.tracks(file) ?? false;
    let mode = stats.mode & 0o7777;
    if (stats.isSymbolicLink()) mode = 0o777;
    else if (isTracked) mode = stats.isDirectory() || repository?.isExecutable(file, stats.mode) ? 0o755 : 0o644;
    return { name, path, stats, mode, isTracked, version: versionOf(path, stats) };
  });
}

/** Yields the raw paths that are not ignored, each after its parents. It follows no symlinks. */
function* listFiles(root: string, directory: string, ignored: PathPatterns, isWanted: PathFilter): Generator<string> {
  const entries = readdirSync(locate(root, directory), { withFileTypes: true, encoding: 'buffer' });
  for (const entry of entries.sort((a, b) => a.name.compare(b.name))) {
    const path = join(directory, entry.name.toString('latin1'));
    const text = decode(path);
    if (!isWanted(text)) continue;
    let isListed = !ignored.matches(text);
    if (isListed) yield path;
    if (!entry.isDirectory() || ignored.matchesTree(text)) continue;
    for (const child of listFiles(root, path, ignored, isWanted)) {
      if (!isListed) yield path;
      isListed = true;
      yield child;
    }
  }
}
