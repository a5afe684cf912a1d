/**
 * Merges the changes of a project into a directory that an application writes to. This code works with paths, which a running container can
 * redirect, so it must run in a jail that has only that directory.
 */
import { createHash } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { readTar } from '../../images/tar/index.ts';
import type { FileOwner, ProjectEntry } from '../../model/index.ts';
import { reportProgress } from '../../os/index.ts';
import { type FileChange, parentOf } from './changes.ts';

/**
 * The directory in which new files wait until all have arrived. Each file then appears complete, and none appears if
 * the download fails.
 */
const STAGING = '.ruche-staging';
const READ_BYTES = 1024 * 1024;

export interface MergeRequest {
  readonly changes: readonly FileChange[];
  /** The task's user. */
  readonly user: FileOwner;
  /** The paths to leave as they are, with everything below them. */
  readonly kept: readonly string[];
}

export interface AccessRequest {
  /** The path that a task mounts. */
  readonly subpath: string;
  /** The task's user, if it writes there. */
  readonly writer: FileOwner | undefined;
  /** The project's entries at and below that path. */
  readonly paths: readonly string[];
}

const statOf = (path: string) => fs.lstatSync(path, { throwIfNoEntry: false });

/** Returns the paths at which a change would destroy something that the project has not put there. */
export function findConflicts(root: string, changes: readonly FileChange[]): string[] {
  const known = new Set(changes.map(({ path }) => path));
  const conflicts = new Set<string>();
  /** The existing directories, each with the path of the file that replaces it or its parent, if there is one. */
  const directories = new Map<string, string | undefined>([['', undefined]]);
  for (const { path, before, after } of changes) {
    reportProgress();
    const file = join(root, path);
    const stats = directories.has(parentOf(path)) ? statOf(file) : undefined;
    if (stats === undefined) continue;
    const replacedParent = directories.get(parentOf(path));
    if (!stats.isDirectory()) {
      if (![...before, after].some((entry) => hasContent(file, stats, entry))) conflicts.add(replacedParent ?? path);
      continue;
    }
    const replaced = after !== undefined && after.kind !== 'directory' ? path : replacedParent;
    directories.set(path, replaced);
    if (replaced !== undefined && fs.readdirSync(file).some((name) => !known.has(join(path, name))))
      conflicts.add(replaced);
  }
  return [...conflicts];
}

/**
 * Reports whether a file has the content of a project's entry. Owners and modes are not compared, because many images
 * change them at every start.
 */
function hasContent(file: string, stats: fs.Stats, entry: ProjectEntry | undefined): boolean {
  if (entry?.kind === 'symlink') return stats.isSymbolicLink() && fs.readlinkSync(file) === entry.content;
  if (entry?.kind !== 'file' || !stats.isFile() || stats.size !== entry.sizeBytes) return false;
  return stats.size === 0 || digestOf(file) === entry.content;
}

function digestOf(file: string): string {
  const hash = createHash('sha256');
  const buffer = Buffer.allocUnsafe(READ_BYTES);
  const fd = fs.openSync(file, 'r');
  for (let length = fs.readSync(fd, buffer); length > 0; length = fs.readSync(fd, buffer)) {
    hash.update(buffer.subarray(0, length));
    reportProgress();
  }
  fs.closeSync(fd);
  return hash.digest('hex');
}

/**
 * Applies changes. It can be repeated after an interruption.
 *
 * @param contents A tar archive of the new files, which are named by their digests.
 */
export async function merge(
  root: string,
  { changes, user, kept }: MergeRequest,
  contents: AsyncIterable<Buffer>,
): Promise<void> {
  const staging = join(root, STAGING);
  fs.rmSync(staging, { recursive: true, force: true });
  const isNew = fs.readdirSync(root).length === 0;
  const skipped = new Set(kept);
  for (const { path } of changes) if (skipped.has(parentOf(path))) skipped.add(path);
  const applied = changes.filter(({ path }) => !skipped.has(path));
  const lastUsers = new Map(applied.flatMap(({ after }) => (after?.kind === 'file' ? [[after.content, after]] : [])));
  fs.mkdirSync(staging, 0o700);
  try {
    await stageContents(staging, applied, contents);
    removeObsolete(root, applied);
    for (const { path, before, after } of applied) {
      reportProgress();
      if (after === undefined) continue;
      const file = join(root, path);
      const existing = isNew ? undefined : statOf(file);
      // Choose the owner. For a task that starts as root, use the owner of the parent directory, because such an image
      // often gives it to the user that it then runs as.
      const owner = after.owner ?? existing ?? (user.uid === 0 ? fs.statSync(join(root, parentOf(path))) : user);
      if (after.kind !== 'directory') {
        replaceEntry(file, after, owner, staging, lastUsers.get(after.content) === after);
      } else if (existing === undefined || before.some(({ mode }) => mode !== after.mode)) {
        fs.mkdirSync(file, { recursive: true });
        setAttributes(file, after, owner);
      }
    }
  } finally {
    fs.rmSync(staging, { recursive: true, force: true });
  }
}

async function stageContents(
  staging: string,
  changes: readonly FileChange[],
  contents: AsyncIterable<Buffer>,
): Promise<void> {
  const files = changes.flatMap(({ after }) => (after?.kind === 'file' && after.content !== '' ? after : []));
  const missing = new Set(files.map(({ content, sizeBytes }) => `${content} ${sizeBytes}`));
  for await (const { header, body } of readTar(contents)) {
    if (!missing.delete(`${header.name} ${header.sizeBytes}`)) continue;
    if ((await writeContent(join(staging, header.name), body())) !== header.name)
      throw new Error('an uploaded file is damaged');
  }
  if (missing.size > 0) throw new Error('the uploaded files are incomplete');
}

/** Writes a file, and returns its digest. */
async function writeContent(file: string, chunks: AsyncIterable<Buffer>): Promise<string> {
  const hash = createHash('sha256');
  const fd = fs.openSync(file, 'w');
  try {
    for await (const chunk of chunks) {
      hash.update(chunk);
      fs.writeFileSync(fd, chunk);
      reportProgress();
    }
  } finally {
    fs.closeSync(fd);
  }
  return hash.digest('hex');
}

/** Removes what the project has deleted, and what is in the way of another kind of entry. A deleted directory stays while it has files. */
function removeObsolete(root: string, changes: readonly FileChange[]): void {
  const directories = new Set(['']);
  const deletedDirectories: string[] = [];
  for (const { path, after } of changes) {
    reportProgress();
    const file = join(root, path);
    const stats = path !== '' && directories.has(parentOf(path)) ? statOf(file) : undefined;
    if (stats === undefined) continue;
    const becomesFile = after !== undefined && after.kind !== 'directory';
    if (!stats.isDirectory()) {
      if (!becomesFile) fs.unlinkSync(file);
    } else if (becomesFile) {
      fs.rmSync(file, { recursive: true });
    } else {
      directories.add(path);
      if (after === undefined) deletedDirectories.push(file);
    }
  }
  for (const directory of deletedDirectories.toReversed())
    if (fs.readdirSync(directory).length === 0) fs.rmdirSync(directory);
}

/** @param isLastUser Whether no later file has the same content, so that the staged file needs no copy. */
function replaceEntry(file: string, entry: ProjectEntry, owner: FileOwner, staging: string, isLastUser: boolean): void {
  const temporary = join(staging, 'next');
  if (entry.kind === 'symlink') fs.symlinkSync(entry.content, temporary);
  else if (entry.content === '') fs.writeFileSync(temporary, '');
  else if (isLastUser) fs.renameSync(join(staging, entry.content), temporary);
  else fs.copyFileSync(join(staging, entry.content), temporary, fs.constants.COPYFILE_FICLONE);
  setAttributes(temporary, entry, owner);
  fs.renameSync(temporary, file);
}

function setAttributes(file: string, { kind, mode }: ProjectEntry, { uid, gid }: FileOwner): void {
  fs.lchownSync(file, uid, gid);
  if (kind !== 'symlink') fs.chmodSync(file, mode);
}

/** Creates a mounted path that is missing, as Compose does. If only root can write there, it gives the project's files to the writer. */
export function grantAccess(root: string, { subpath, writer, paths }: AccessRequest): void {
  const mounted = join(root, subpath);
  if (statOf(mounted) === undefined) fs.mkdirSync(mounted, { recursive: true });
  // A path that does not exist here may be a link that leads out of the volume. Leave it, because the mount reports
  // that error.
  if (writer === undefined || !fs.existsSync(mounted)) return;
  const stats = fs.statSync(mounted);
  const { uid, gid, mode } = stats;
  const isWritable = (mode & 0o002) !== 0 || (gid === writer.gid && (mode & 0o020) !== 0);
  if (uid === writer.uid || isWritable) return;
  if (uid !== 0) {
    // The directory belongs to another user, so open it to everyone instead of changing its owner. Leave a private
    // directory alone: databases refuse to start if its mode has changed.
    if (stats.isDirectory() && (mode & 0o005) === 0o005) fs.chmodSync(mounted, mode | 0o077);
    return;
  }
  // Change the owner of the mounted path last. It is what shows that the work is done, so an interrupted run is
  // repeated.
  for (const path of [...paths.toReversed(), subpath]) {
    reportProgress();
    const file = join(root, path);
    if (fs.existsSync(file) && statOf(file)?.uid === 0) fs.lchownSync(file, writer.uid, writer.gid);
  }
}
