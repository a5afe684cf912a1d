import { constants } from 'node:fs';
import { chmod, type FileHandle, lchown, link, lutimes, mkdir, open, symlink, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { RucheError } from '../../../base/index.ts';
import { systemErrorCode } from '../../errors.ts';
import { embeddedError, invalidArchive } from '../errors.ts';
import { runCommand } from '../host/command.ts';
import type { FileWorker } from '../host/file-worker.ts';
import type { TarHeader } from '../images/tar/header.ts';
import { readTar, type TarEntry } from '../images/tar/reader.ts';
import { externalPathAt, openDirectoryAt, openEntryAt, pathAt, resolveInRoot, statAt } from './directory-handle.ts';

export interface ExtractOptions {
  /** Rejects entries that would replace a directory with a file, or a file with a directory. */
  readonly noOverwriteDirNonDir: boolean;
  /** The owner of all extracted files. Defaults to the owners in the archive. */
  readonly owner?: { readonly uid: number; readonly gid: number };
  /** Throws if an entry must not be written to `path`, in which symlinks are already resolved. */
  readonly check?: (path: string, isDirectory: boolean) => void;
}

/** The file worker writes files up to this size in a single step. Larger files would delay its other requests. */
const MAX_BUFFERED_FILE_BYTES = 256 * 1024;
/** The number of concurrent writes sent to the file worker. It is high enough that the worker is never idle. */
const MAX_IN_FLIGHT = 32;
/** The mode of parent directories that have no entry in the archive. */
const DIRECTORY_MODE = 0o755;

/**
 * Unpacks a tar archive into a container directory like `docker cp`: existing files are replaced and directories are
 * merged.
 *
 * Writes stay within `root`, even if the container has or concurrently creates symlinks. Extended attributes are
 * ignored.
 */
export async function unpack(
  root: FileHandle,
  destination: string,
  source: AsyncIterable<Buffer>,
  options: ExtractOptions,
  files: FileWorker,
): Promise<void> {
  const extractor = new Extractor(root, destination, options, files);
  try {
    for await (const entry of readTar(source)) await extractor.extract(entry);
    await extractor.finish();
  } catch (cause) {
    throw toEngineError(cause);
  } finally {
    await extractor.close();
  }
}

class Extractor {
  readonly #root: FileHandle;
  readonly #destination: string;
  readonly #options: ExtractOptions;
  readonly #files: FileWorker;
  #inFlight: Promise<void>[] = [];
  #failure: unknown;
  /** The parent directory of the previous entry. It is cached because most entries share it. */
  #parent: { readonly path: string; readonly resolvedPath?: string; readonly directory: FileHandle } | undefined;
  /** Directories whose modification times are set last, because each new file changes them. */
  readonly #directories: TarHeader[] = [];

  constructor(root: FileHandle, destination: string, options: ExtractOptions, files: FileWorker) {
    this.#root = root;
    this.#destination = destination;
    this.#options = options;
    this.#files = files;
  }

  async extract({ header, body }: TarEntry): Promise<void> {
    const { parent, name } = this.#locateEntry(header.name);
    // The destination directory itself is left unchanged.
    if (name === '') return;
    const directory = await this.#openParent(parent);
    this.#options.check?.(join(this.#parent?.resolvedPath ?? parent, name), header.kind === 'directory');
    if (header.kind === 'file' && header.sizeBytes <= MAX_BUFFERED_FILE_BYTES && this.#options.noOverwriteDirNonDir) {
      await this.#writeSmallFile(directory, name, header, await Array.fromAsync(body()));
      return;
    }
    await this.#flush();
    const exists = await this.#removeConflicting(directory, name, header);
    if (!exists) await this.#createEntry(directory, name, header, body);
    await this.#applyMetadata(directory, name, header);
    if (header.kind === 'directory') this.#directories.push(header);
  }

  /** Writes a small file through the file worker, which is nine times faster than awaiting each system call. */
  async #writeSmallFile(
    directory: FileHandle,
    name: string,
    header: TarHeader,
    body: readonly Buffer[],
  ): Promise<void> {
    const { uid, gid } = this.#options.owner ?? header;
    const { mode, modifiedAt } = header;
    const path = pathAt(directory, name).toString('latin1');
    const content = Buffer.concat(body);
    const step = { kind: 'put', path, content, mode, uid, gid, modifiedAt: Number(modifiedAt) } as const;
    const done = this.#files.perform([step]).catch((cause: unknown) => {
      this.#failure ??= getSystemCode(cause) === 'EISDIR' ? typeMismatchError(name, true) : cause;
    });
    if (this.#inFlight.push(done) >= MAX_IN_FLIGHT) await this.#flush();
  }

  /** Waits for all in-flight writes and throws the first failure. */
  async #flush(): Promise<void> {
    await Promise.all(this.#inFlight.splice(0));
    if (this.#failure !== undefined) throw this.#failure;
  }

  async finish(): Promise<void> {
    await this.#flush();
    for (const header of this.#directories) {
      const { parent, name } = this.#locateEntry(header.name);
      await setTime(await this.#openParent(parent), name, header);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#inFlight);
    await this.#parent?.directory.close();
  }

  /** Returns the destination of an entry within the root. */
  #locateEntry(entry: string): { readonly parent: string; readonly name: string } {
    const names = entry.split('/').filter((name) => name !== '' && name !== '.');
    if (names.includes('..'))
      throw embeddedError('container-archive-outside', { name: entry, directory: this.#destination });
    const name = names.pop() ?? '';
    return { parent: [this.#destination, ...names].join('/'), name };
  }

  /** Opens the directory at `path`, creating it if necessary. */
  async #openParent(path: string): Promise<FileHandle> {
    if (this.#parent?.path === path) return this.#parent.directory;
    await this.#flush();
    const directory = await ensureDirectory(this.#root, path);
    await this.#parent?.directory.close();
    this.#parent = { path, directory };
    const found = await resolveInRoot(this.#root, path, true);
    await found?.directory.close();
    if (found !== undefined) this.#parent = { path, directory, resolvedPath: found.path };
    return directory;
  }

  /** Removes a file that conflicts with the entry. Returns true if the entry is a directory that already exists. */
  async #removeConflicting(directory: FileHandle, name: string, { kind }: TarHeader): Promise<boolean> {
    const stats = await statAt(directory, name);
    if (stats === undefined) return false;
    if (stats.isDirectory() && kind === 'directory') return true;
    if (this.#options.noOverwriteDirNonDir && stats.isDirectory() !== (kind === 'directory'))
      throw typeMismatchError(name, stats.isDirectory());
    if (stats.isDirectory()) await removeTree(directory, name);
    else await unlink(pathAt(directory, name));
    return false;
  }

  async #createEntry(directory: FileHandle, name: string, header: TarHeader, body: TarEntry['body']): Promise<void> {
    const path = pathAt(directory, name);
    switch (header.kind) {
      case 'directory':
        return await mkdir(path, { mode: DIRECTORY_MODE }).then(() => undefined);
      case 'symlink':
        return await symlink(Buffer.from(header.linkName, 'latin1'), path);
      case 'file':
        return await writeBody(path, body());
      case 'hardLink':
        return await this.#link(header.linkName, path);
      case 'fifo':
        return await mknod(directory, name, ['p']);
      case 'characterDevice':
      case 'blockDevice': {
        const kind = header.kind === 'blockDevice' ? 'b' : 'c';
        return await mknod(directory, name, [kind, String(header.deviceMajor), String(header.deviceMinor)]);
      }
    }
  }

  /** Creates a hard link. `target` is the name of another entry in the archive. */
  async #link(target: string, path: Buffer): Promise<void> {
    const { parent, name } = this.#locateEntry(target);
    const found = await resolveInRoot(this.#root, `${parent}/${name}`, false);
    try {
      if (found?.stats === undefined) throw invalidArchive(`hard link target ${target} does not exist`);
      await link(pathAt(found.directory, found.name), path);
    } finally {
      await found?.directory.close();
    }
  }

  /** Sets the owner, mode and modification time. A hard link shares these with its target. */
  async #applyMetadata(directory: FileHandle, name: string, header: TarHeader): Promise<void> {
    if (header.kind === 'hardLink') return;
    const path = pathAt(directory, name);
    const { uid, gid } = this.#options.owner ?? header;
    await lchown(path, uid, gid);
    if (header.kind === 'symlink') return await setTime(directory, name, header);
    // The entry may have been replaced with a symlink in the meantime, and chmod would follow it.
    const handle = await openEntryAt(directory, name);
    try {
      if ((await handle.stat()).isSymbolicLink()) return;
      await chmod(`/proc/self/fd/${handle.fd}`, header.mode);
    } finally {
      await handle.close();
    }
    if (header.kind !== 'directory') await setTime(directory, name, header);
  }
}

function typeMismatchError(name: string, isDirectory: boolean): RucheError {
  return embeddedError('container-archive-type-mismatch', { name, isDirectory });
}

async function writeBody(path: Buffer, body: AsyncIterable<Buffer>): Promise<void> {
  const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
  const file = await open(path, flags, 0o600);
  try {
    for await (const chunk of body) await file.writeFile(chunk);
  } finally {
    await file.close();
  }
}

async function setTime(directory: FileHandle, name: string, { modifiedAt }: TarHeader): Promise<void> {
  await lutimes(pathAt(directory, name), Number(modifiedAt), Number(modifiedAt));
}

/** Opens the directory at `path`, creating it and its parents if necessary. */
export async function ensureDirectory(root: FileHandle, path: string, hasParent = false): Promise<FileHandle> {
  const found = await resolveInRoot(root, path, true);
  if (found === undefined) {
    // The parent exists, so the last component is a dangling symlink.
    if (hasParent)
      throw embeddedError('container-path-not-directory', { path: Buffer.from(path, 'latin1').toString() });
    await (await ensureDirectory(root, dirname(path))).close();
    return await ensureDirectory(root, path, true);
  }
  try {
    if (found.stats === undefined) await mkdir(pathAt(found.directory, found.name), { mode: DIRECTORY_MODE });
    else if (!found.stats.isDirectory()) throw embeddedError('container-path-not-directory', { path: found.path });
    return await openDirectoryAt(found.directory, found.name);
  } finally {
    await found.directory.close();
  }
}

async function removeTree(directory: FileHandle, name: string): Promise<void> {
  // Unlike Node's `rm`, the rm command descends through directory descriptors, so a concurrently created symlink cannot
  // redirect it.
  await runTool('rm', ['-rf', '--', externalPathAt(directory, name)]);
}

async function runTool(file: string, args: readonly string[]): Promise<void> {
  const { code, stderr } = await runCommand(file, args);
  if (code !== 0) throw embeddedError('engine-tool-failed', { tool: file, reason: stderr.trim() });
}

/** Runs mknod, because Node.js cannot create devices or FIFOs. */
function mknod(directory: FileHandle, name: string, kind: readonly string[]): Promise<void> {
  return runTool('mknod', [externalPathAt(directory, name), ...kind]);
}

/** Returns the errno code of a Node.js error or a file worker error. */
function getSystemCode(cause: unknown): unknown {
  return cause instanceof RucheError ? cause.params.systemCode : systemErrorCode(cause);
}

function toEngineError(cause: unknown): unknown {
  const code = getSystemCode(cause);
  if (code === 'EROFS') return embeddedError('container-path-read-only', { what: 'the file system', cause });
  if (code === 'ENOSPC' || code === 'EDQUOT') return embeddedError('container-disk-full', { cause });
  return cause;
}
