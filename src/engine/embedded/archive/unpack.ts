import { constants } from 'node:fs';
import { chmod, type FileHandle, lchown, link, lutimes, mkdir, open, symlink, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { RucheError } from '../../../base/index.ts';
import { embeddedError } from '../errors.ts';
import { runCommand } from '../host/command.ts';
import type { FileWorker } from '../host/file-worker.ts';
import type { TarHeader } from '../images/tar/header.ts';
import { readTar, type TarEntry } from '../images/tar/reader.ts';
import { follow, hold, holdAny, inside, insideForOthers, statIn } from './directory-handle.ts';

export interface UnpackChoice {
  /** Refuse to put a file in the place of a directory, or a directory in that of a file. */
  readonly keepsKinds: boolean;
  /** Whom all belongs to; absent: to whom the archive says. */
  readonly owner?: { readonly uid: number; readonly gid: number };
  /** Throws for an entry that must not be put at this path, which is free of links. */
  readonly check?: (path: string, isDirectory: boolean) => void;
}

/** Files up to this size are put in place by the file worker, a piece of work each: others would hold its other orders up. */
const MAX_WHOLE_BYTES = 256 * 1024;
/** Files on their way to the worker at once: enough that it never waits for the next one. */
const MAX_UNDER_WAY = 32;
/** Of directories that the archive does not mention. */
const DIRECTORY_MODE = 0o755;

/**
 * Unpacks a tar archive into a directory of a container as `docker cp` means it: what is there is replaced, directories are merged. All
 * happens within `root`, whatever links the container has, or makes meanwhile. Extended attributes are left out.
 */
export async function unpack(
  root: FileHandle,
  into: string,
  source: AsyncIterable<Buffer>,
  choice: UnpackChoice,
  files: FileWorker,
): Promise<void> {
  const unpacking = new Unpacking(root, into, choice, files);
  try {
    for await (const entry of readTar(source)) await unpacking.put(entry);
    await unpacking.finish();
  } catch (cause) {
    throw asRefusal(cause);
  } finally {
    await unpacking.close();
  }
}

class Unpacking {
  readonly #root: FileHandle;
  readonly #into: string;
  readonly #choice: UnpackChoice;
  readonly #files: FileWorker;
  #underWay: Promise<void>[] = [];
  #failure: unknown;
  /** The directory of the entry before, which most have too. */
  #parent: { readonly path: string; readonly leadsTo?: string; readonly directory: FileHandle } | undefined;
  /** Their times change with every file that is put into them. */
  readonly #directories: TarHeader[] = [];

  constructor(root: FileHandle, into: string, choice: UnpackChoice, files: FileWorker) {
    this.#root = root;
    this.#into = into;
    this.#choice = choice;
    this.#files = files;
  }

  async put({ header, body }: TarEntry): Promise<void> {
    const { parent, name } = this.#place(header.name);
    // The directory into which all goes: it stays as it is.
    if (name === '') return;
    const directory = await this.#hold(parent);
    this.#choice.check?.(join(this.#parent?.leadsTo ?? parent, name), header.kind === 'directory');
    if (header.kind === 'file' && header.sizeBytes <= MAX_WHOLE_BYTES && this.#choice.keepsKinds) {
      await this.#putWhole(directory, name, header, await Array.fromAsync(body()));
      return;
    }
    await this.#settle();
    const isThere = await this.#makeRoom(directory, name, header);
    if (!isThere) await this.#make(directory, name, header, body);
    await this.#dress(directory, name, header);
    if (header.kind === 'directory') this.#directories.push(header);
  }

  /** Most of an archive are small files: with a turn of the daemon's thread for each call they took nine times as long. */
  async #putWhole(directory: FileHandle, name: string, header: TarHeader, body: readonly Buffer[]): Promise<void> {
    const { uid, gid } = this.#choice.owner ?? header;
    const { mode, modifiedAt } = header;
    const path = inside(directory, name).toString('latin1');
    const content = Buffer.concat(body);
    const step = { kind: 'put', path, content, mode, uid, gid, modifiedAt: Number(modifiedAt) } as const;
    const done = this.#files.perform([step]).catch((cause: unknown) => {
      this.#failure ??= systemCodeOf(cause) === 'EISDIR' ? otherKind(name, true) : cause;
    });
    if (this.#underWay.push(done) >= MAX_UNDER_WAY) await this.#settle();
  }

  /** Until all that was handed over is in place. */
  async #settle(): Promise<void> {
    await Promise.all(this.#underWay.splice(0));
    if (this.#failure !== undefined) throw this.#failure;
  }

  async finish(): Promise<void> {
    await this.#settle();
    for (const header of this.#directories) {
      const { parent, name } = this.#place(header.name);
      await setTime(await this.#hold(parent), name, header);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#underWay);
    await this.#parent?.directory.close();
  }

  /** Where an entry goes, within the root. */
  #place(entry: string): { readonly parent: string; readonly name: string } {
    const names = entry.split('/').filter((name) => name !== '' && name !== '.');
    if (names.includes('..')) throw embeddedError('container-archive-outside', { name: entry, directory: this.#into });
    const name = names.pop() ?? '';
    return { parent: [this.#into, ...names].join('/'), name };
  }

  /** The directory at a path, made where it is missing. */
  async #hold(path: string): Promise<FileHandle> {
    if (this.#parent?.path === path) return this.#parent.directory;
    await this.#settle();
    const directory = await holdPath(this.#root, path);
    await this.#parent?.directory.close();
    this.#parent = { path, directory };
    const found = await follow(this.#root, path, true);
    await found?.directory.close();
    if (found !== undefined) this.#parent = { path, directory, leadsTo: found.path };
    return directory;
  }

  /** Removes what is in the way. True when the entry is a directory that is there already. */
  async #makeRoom(directory: FileHandle, name: string, { kind }: TarHeader): Promise<boolean> {
    const stats = await statIn(directory, name);
    if (stats === undefined) return false;
    if (stats.isDirectory() && kind === 'directory') return true;
    if (this.#choice.keepsKinds && stats.isDirectory() !== (kind === 'directory'))
      throw otherKind(name, stats.isDirectory());
    if (stats.isDirectory()) await removeTree(directory, name);
    else await unlink(inside(directory, name));
    return false;
  }

  async #make(directory: FileHandle, name: string, header: TarHeader, body: TarEntry['body']): Promise<void> {
    const path = inside(directory, name);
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
        return await makeNode(directory, name, ['p']);
      case 'characterDevice':
      case 'blockDevice': {
        const kind = header.kind === 'blockDevice' ? 'b' : 'c';
        return await makeNode(directory, name, [kind, String(header.deviceMajor), String(header.deviceMinor)]);
      }
    }
  }

  /** Its target is an entry of the archive too. */
  async #link(target: string, path: Buffer): Promise<void> {
    const { parent, name } = this.#place(target);
    const found = await follow(this.#root, `${parent}/${name}`, false);
    try {
      if (found?.stats === undefined) throw embeddedError('image-archive-invalid', { why: `nothing is at ${target}` });
      await link(inside(found.directory, found.name), path);
    } finally {
      await found?.directory.close();
    }
  }

  /** Owner, mode and time; a second name of a file has those of the first. */
  async #dress(directory: FileHandle, name: string, header: TarHeader): Promise<void> {
    if (header.kind === 'hardLink') return;
    const path = inside(directory, name);
    const { uid, gid } = this.#choice.owner ?? header;
    await lchown(path, uid, gid);
    if (header.kind === 'symlink') return await setTime(directory, name, header);
    // What stands there now may be a link again, which a change of the mode would follow.
    const held = await holdAny(directory, name);
    try {
      if ((await held.stat()).isSymbolicLink()) return;
      await chmod(`/proc/self/fd/${held.fd}`, header.mode);
    } finally {
      await held.close();
    }
    if (header.kind !== 'directory') await setTime(directory, name, header);
  }
}

function otherKind(name: string, isDirectory: boolean): RucheError {
  return embeddedError('container-archive-other-kind', { name, isDirectory });
}

async function writeBody(path: Buffer, body: AsyncIterable<Buffer>): Promise<void> {
  const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
  const file = await open(path, flags, 0o600);
  try {
    for await (const piece of body) await file.writeFile(piece);
  } finally {
    await file.close();
  }
}

async function setTime(directory: FileHandle, name: string, { modifiedAt }: TarHeader): Promise<void> {
  await lutimes(inside(directory, name), Number(modifiedAt), Number(modifiedAt));
}

/** Holds the directory at a path; what is missing of it is made. */
export async function holdPath(root: FileHandle, path: string, hasParent = false): Promise<FileHandle> {
  const found = await follow(root, path, true);
  if (found === undefined) {
    // With its parent there, the last name is a link that leads nowhere.
    if (hasParent) throw embeddedError('container-path-no-directory', { path: Buffer.from(path, 'latin1').toString() });
    await (await holdPath(root, dirname(path))).close();
    return await holdPath(root, path, true);
  }
  try {
    if (found.stats === undefined) await mkdir(inside(found.directory, found.name), { mode: DIRECTORY_MODE });
    else if (!found.stats.isDirectory()) throw embeddedError('container-path-no-directory', { path: found.path });
    return await hold(found.directory, found.name);
  } finally {
    await found.directory.close();
  }
}

async function removeTree(directory: FileHandle, name: string): Promise<void> {
  // rm goes down by open directories, as Node's own does not: a link that somebody puts there meanwhile leads it nowhere.
  await runTool('rm', ['-rf', '--', insideForOthers(directory, name)]);
}

async function runTool(file: string, args: readonly string[]): Promise<void> {
  const { code, stderr } = await runCommand(file, args);
  if (code !== 0) throw embeddedError('engine-tool-failed', { tool: file, why: stderr.trim() });
}

/** Node makes no devices and pipes. */
function makeNode(directory: FileHandle, name: string, kind: readonly string[]): Promise<void> {
  return runTool('mknod', [insideForOthers(directory, name), ...kind]);
}

/** Of Node's own errors and of the file worker's. */
function systemCodeOf(cause: unknown): unknown {
  if (cause instanceof RucheError) return cause.params.systemCode;
  return cause instanceof Error && 'code' in cause ? cause.code : undefined;
}

function asRefusal(cause: unknown): unknown {
  const code = systemCodeOf(cause);
  if (code === 'EROFS') return embeddedError('container-path-read-only', { what: 'the file system', cause });
  if (code === 'ENOSPC' || code === 'EDQUOT') return embeddedError('container-disk-full', { cause });
  return cause;
}
