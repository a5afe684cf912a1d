/** Lists the files of a project directory that are uploaded with a revision. */
import { createHash } from 'node:crypto';
import {
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  type Stats,
  statSync,
} from 'node:fs';
import { basename, join, posix } from 'node:path';
import { compareText, formatBytes, messageOf, RucheError } from '../../../../base/index.ts';
import type { StackDirectory } from '../../../../compose/index.ts';
import {
  type FileOwner,
  isWithinPath,
  MAX_PROJECT_BYTES,
  MAX_PROJECT_ENTRIES,
  maxPayloadBytes,
  type ProjectEntry,
} from '../../../../model/index.ts';
import { errorCode } from '../../../../os/index.ts';
import { modeOf } from '../../../shared/project/files.ts';
import type { DirectoryComparison } from '../checkout/directory.ts';
import { directoryError } from './errors.ts';
import type { GitFiles, GitStatus } from './git.ts';
import { chunksOfFile } from './read-file.ts';

/** Each private file becomes a secret in the Raft store. */
const MAX_PRIVATE_FILES = 100;
const MAX_PRIVATE_BYTES = 2 * 1024 * 1024;

/** The paths in a directory at which something else is mounted. They are uploaded empty. */
export type MountPoints = ReadonlyMap<string, 'file' | 'directory'>;

export interface PrivateFile extends FileOwner {
  readonly path: string;
  readonly mode: number;
  /** It is empty if the deployed content stays. */
  readonly content: Uint8Array;
}

export interface Scan {
  /** They are sorted by path, and only kept files have a layer, which is one of the deployed version. */
  readonly entries: readonly ProjectEntry[];
  /** A file on this machine for each digest. */
  readonly sources: ReadonlyMap<string, string>;
  readonly privateFiles: readonly PrivateFile[];
  /** Whether Git tracks all of these files. */
  readonly isVersioned: boolean;
  /** Whether some of them are neither tracked nor ignored. */
  readonly hasUntrackedFiles: boolean;
  /** Whether this is a writable directory that exists in a Git checkout. */
  readonly isInCheckout: boolean;
  /** Describes the content of a writable directory that is not uploaded. */
  readonly localData: string | undefined;
}

export interface ScanContext {
  readonly git: GitFiles;
  readonly comparison: DirectoryComparison;
  /** The owner of the project's directory. It differs between checkouts, so it is not uploaded. */
  readonly projectUid: number;
}

/** @throws {RucheError} `directory-unsuitable` or `directory-git-failed`. */
export async function scanDirectory(
  directory: StackDirectory,
  mountPoints: MountPoints,
  context: ScanContext,
): Promise<Scan> {
  const scan = (...excluded: GitStatus[]) => new Scanner(directory, mountPoints, context, excluded).run();
  if (directory.kind === 'content') return await scan();
  try {
    return await scan('ignored');
  } catch (error) {
    if (!(error instanceof RucheError) || error.code !== 'directory-unsuitable') throw error;
    // That is typical of the directory of a database.
    const localData = `files that are not in Git and cannot be uploaded with the stack (${error.message})`;
    return { ...(await scan('ignored', 'untracked')), isVersioned: false, localData };
  }
}

const unsuitable = (reason: string) => directoryError('directory-unsuitable', { reason });

class Scanner {
  readonly #directory: StackDirectory;
  readonly #mountPoints: MountPoints;
  readonly #context: ScanContext;
  readonly #excluded: readonly GitStatus[];
  readonly #entries = new Map<string, ProjectEntry>();
  readonly #sources = new Map<string, string>();
  readonly #privateFiles: PrivateFile[] = [];
  readonly #skipped: string[] = [];
  #isVersioned = false;
  #hasUntrackedFiles = false;
  #isInCheckout = false;
  #totalBytes = 0;

  constructor(
    directory: StackDirectory,
    mountPoints: MountPoints,
    context: ScanContext,
    excluded: readonly GitStatus[],
  ) {
    this.#directory = directory;
    this.#mountPoints = mountPoints;
    this.#context = context;
    this.#excluded = excluded;
  }

  async run(): Promise<Scan> {
    try {
      if (existsSync(this.#directory.source)) await this.#visitRoot(realpathSync(this.#directory.source));
    } catch (error) {
      if (error instanceof RucheError || errorCode(error) === undefined) throw error;
      throw unsuitable(messageOf(error));
    }
    await this.#addKeptEntries();
    for (const [path, kind] of this.#mountPoints) this.#addMountPoint(path, kind);
    const examples = this.#skipped.slice(0, 3).join(', ');
    const detail = examples === this.#directory.path ? '' : `, such as ${examples}`;
    return {
      entries: [...this.#entries.values()].sort((a, b) => compareText(a.path, b.path)),
      sources: this.#sources,
      privateFiles: this.#privateFiles.sort(inTreeOrder),
      isVersioned: this.#isVersioned,
      hasUntrackedFiles: this.#hasUntrackedFiles,
      isInCheckout: this.#isInCheckout,
      localData: examples === '' ? undefined : `files that Git ignores${detail}`,
    };
  }

  async #addKeptEntries(): Promise<void> {
    const { comparison } = this.#context;
    for (const entry of await comparison.keptEntries(this.#entries, new Set(this.#mountPoints.keys()))) {
      const { path, kind, mode } = entry;
      this.#entries.set(path, entry);
      if (kind !== 'directory') this.#isVersioned = false;
      const owner = comparison.secretOwnerOf(path);
      if (owner !== undefined)
        this.#privateFiles.push({ path, ...owner, mode: mode & 0o777, content: new Uint8Array() });
    }
    if (this.#entries.size + this.#mountPoints.size > MAX_PROJECT_ENTRIES)
      throw directoryError('directory-keeps-too-much', { path: this.#directory.path });
    const privatePaths = this.#privateFiles.map(({ path }) => path);
    comparison.record(this.#entries, privatePaths);
  }

  async #visitRoot(root: string): Promise<void> {
    const { kind, source, path } = this.#directory;
    const stats = statSync(root);
    if (!stats.isDirectory()) {
      this.#addMountPoint('', 'directory');
      return await this.#visit(root, basename(source), false);
    }
    const status = kind === 'data' ? await this.#context.git.statusInside(root) : 'tracked';
    this.#isVersioned = status === 'tracked';
    this.#hasUntrackedFiles = status === 'untracked';
    this.#isInCheckout = kind === 'data' && (await this.#context.git.isCheckout());
    if (this.#excluded.includes(status) && !this.#leadsToMountedFile('') && hasFiles(root))
      return void this.#skipped.push(path);
    await this.#visit(root, '', false);
    // An empty directory equals a missing one, unless it has been prepared for the user of a container.
    const isPrepared = (modeOf(stats) & 0o002) !== 0 || this.#entries.get('')?.owner !== undefined;
    if (this.#entries.size === 1 && !isPrepared) this.#entries.clear();
  }

  /** @param isHidden Whether a directory above it keeps other users out. */
  async #visit(file: string, path: string, isHidden: boolean): Promise<void> {
    if (this.#entries.size + this.#mountPoints.size >= MAX_PROJECT_ENTRIES)
      throw unsuitable(`${this.#directory.path} has more than ${MAX_PROJECT_ENTRIES} entries`);
    const stats = lstatSync(file);
    const { uid, gid } = stats;
    const hasOwner = uid !== 0 && uid !== this.#context.projectUid;
    const tracked = this.#context.comparison.attributesOf(path, stats);
    const { mode, owner } = tracked ?? { mode: modeOf(stats), owner: hasOwner ? { uid, gid } : undefined };
    const entry = { path, mode, content: '', sizeBytes: 0, ...(owner && { owner }) };
    // In a bind mount, a link is resolved in the container. Following it here could send any file of the client.
    if (stats.isSymbolicLink())
      this.#entries.set(path, { ...entry, kind: 'symlink', mode: 0o777, content: readlinkSync(file) });
    if (stats.isFile()) {
      const isPrivate = isHidden || (entry.mode & 0o004) === 0;
      const deployedOwner = tracked && this.#context.comparison.secretOwnerOf(path);
      if (stats.size > 0 && isPrivate)
        this.#addPrivateFile(file, stats, { path, uid, gid, ...deployedOwner, mode: mode & 0o777 });
      const content = stats.size > 0 && !isPrivate && (await this.#addContent(file, stats.size));
      this.#entries.set(path, { ...entry, kind: 'file', ...content });
    }
    if (!stats.isDirectory()) return;
    this.#entries.set(path, { ...entry, kind: 'directory' });
    for (const name of readdirSync(file).sort()) {
      const [childFile, childPath] = [join(file, name), posix.join(path, name)];
      if (name !== '.git' && !this.#mountPoints.has(childPath) && (await this.#admit(childFile, childPath)))
        await this.#visit(childFile, childPath, isHidden || (entry.mode & 0o001) === 0);
    }
  }

  /** Reports whether an entry is uploaded, and notes its Git status. */
  async #admit(file: string, path: string): Promise<boolean> {
    if (this.#directory.kind === 'content') return true;
    const status = await this.#context.git.statusOf(file);
    this.#hasUntrackedFiles ||= status === 'untracked';
    const isExcluded = this.#excluded.includes(status) && !this.#leadsToMountedFile(path);
    if (status === 'untracked' || (status === 'ignored' && !isExcluded)) this.#isVersioned = false;
    if (isExcluded && hasFiles(file)) this.#skipped.push(`${this.#directory.path}/${path}`);
    return !isExcluded;
  }

  /** A file that has a mount of its own, such as `.env`, is meant for the service, whatever Git says about it. */
  #leadsToMountedFile(path: string): boolean {
    // The scan without untracked files is the fallback after a file could not be read, which may have been this one.
    if (this.#excluded.includes('untracked')) return false;
    return this.#directory.mountedFiles.some((file) => path === '' || isWithinPath(file, path));
  }

  async #addContent(file: string, sizeBytes: number): Promise<Pick<ProjectEntry, 'content' | 'sizeBytes'>> {
    this.#totalBytes += sizeBytes;
    if (this.#totalBytes > MAX_PROJECT_BYTES)
      throw unsuitable(`${this.#directory.path} is larger than ${formatBytes(MAX_PROJECT_BYTES)}`);
    const hash = createHash('sha256');
    for await (const chunk of chunksOfFile(file, sizeBytes)) hash.update(chunk);
    const content = hash.digest('hex');
    this.#sources.set(content, file);
    return { content, sizeBytes };
  }

  #addPrivateFile(file: string, stats: Stats, attributes: Omit<PrivateFile, 'content'>): void {
    const { path } = attributes;
    const totalBytes = this.#privateFiles.reduce((sum, { content }) => sum + content.length, stats.size);
    if (
      stats.size > maxPayloadBytes.secret ||
      totalBytes > MAX_PRIVATE_BYTES ||
      this.#privateFiles.length === MAX_PRIVATE_FILES
    )
      throw unsuitable(
        `the files in ${this.#directory.path} that not everyone may read, such as ${path}, are too many or too large for secrets`,
      );
    this.#privateFiles.push({ ...attributes, content: readFileSync(file) });
  }

  /** A runtime cannot create a mount point in a read-only directory. */
  #addMountPoint(path: string, kind: 'file' | 'directory'): void {
    if (this.#entries.has(path)) return;
    if (path !== '') {
      const parent = path.slice(0, Math.max(0, path.lastIndexOf('/')));
      this.#addMountPoint(parent, 'directory');
      if (this.#entries.get(parent)?.kind !== 'directory') return;
    }
    this.#entries.set(path, { path, kind, mode: 0o755, content: '', sizeBytes: 0 });
  }
}

/** The order of a walk through the tree. It is that of the secrets in a spec, so another one would restart tasks. */
function inTreeOrder(a: PrivateFile, b: PrivateFile): number {
  return compareText(a.path.replaceAll('/', '\0'), b.path.replaceAll('/', '\0'));
}

function hasFiles(path: string): boolean {
  try {
    if (!lstatSync(path).isDirectory()) return basename(path) !== '.DS_Store';
    return readdirSync(path).some((name) => hasFiles(join(path, name)));
  } catch (error) {
    // A container has taken the directory for itself, or has written a name that is not UTF-8.
    if (errorCode(error) === 'EACCES' || errorCode(error) === 'ENOENT') return true;
    throw error;
  }
}
