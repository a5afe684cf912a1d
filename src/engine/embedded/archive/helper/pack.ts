import { type BigIntStats, closeSync, openSync, readSync } from 'node:fs';
import {
  BARE_HEADER,
  END_OF_ARCHIVE,
  encodeHeader,
  padding,
  readTar,
  type TarHeader,
  type TarKind,
} from '../../../../images/tar/index.ts';
import { reportProgress } from '../../../../os/index.ts';
import { systemErrorCode } from '../../../errors.ts';
import { embeddedError } from '../../errors.ts';
import { descriptorPath, displayName } from '../../rootfs/descriptors.ts';
import type { Entry, FileTree } from './file-tree.ts';
import { fileError, runTool, toolPath } from './tools.ts';

/** The size of reads, and of the pieces in which the archive is sent. */
const CHUNK_BYTES = 256 * 1024;
/** The number of files that stay open so that one run of tar can read their capabilities. */
const BATCH_FILES = 512;
/** The largest time that a tar header can hold, in Unix seconds. */
const MAX_MODIFIED_AT = 0o77777777777;

/**
 * Writes files of a tree as a tar archive.
 *
 * A file that is deleted meanwhile is left out, and a file that grows is cut at its earlier size. A file that shrinks or cannot be read
 * fails the archive. As in Docker, sockets are left out, and the only extended attribute is `security.capability`.
 */
export class ArchiveWriter {
  readonly #tree: FileTree;
  readonly #send: (bytes: Buffer) => void;
  readonly #encode: (header: TarHeader) => Buffer;
  /** Entries that are not written yet. Those with content keep their file open. */
  #batch: Array<{ readonly header: TarHeader; readonly file?: Entry }> = [];
  /** The first name of each file with several hard links, by device and inode. */
  readonly #linkedNames = new Map<string, string>();
  #output: Buffer[] = [];
  #outputBytes = 0;

  /** @param encode Turns each header into bytes. It may change the header, except for its size, and put other entries before it. */
  constructor(tree: FileTree, send: (bytes: Buffer) => void, encode = encodeHeader) {
    this.#tree = tree;
    this.#send = send;
    this.#encode = encode;
  }

  /** Adds the file `name` in `directory` as `archiveName`, by default with everything below it. Returns false for a socket or a missing file. */
  async add(directory: Entry, name: string, archiveName: string, { withContents = true } = {}): Promise<boolean> {
    reportProgress();
    try {
      const entry = this.#tree.open(directory, name);
      if (entry?.stats.isFile()) {
        await this.#addFile(entry, archiveName);
        return true;
      }
      using other = entry;
      const header = other && headerOf(other.stats, archiveName);
      if (other === undefined || header === undefined) return false;
      const linkName = header.kind === 'symlink' ? this.#tree.readLink(directory, name) : '';
      if (linkName === undefined) throw changedError(other);
      await this.#enqueue({ ...header, linkName });
      // As in Docker, an archive of the root has the directories /dev, /proc and /sys but not their contents.
      const isVirtual = other.isKernelFile || (other.path === '/dev' && archiveName === '/dev');
      if (header.kind === 'directory' && withContents && !isVirtual) await this.addContents(other, header.name);
      return true;
    } catch (cause) {
      throw fileError(cause, directory.childPath(name));
    }
  }

  /** Adds an entry that has no content and no counterpart in the tree. */
  addHeader(header: TarHeader): Promise<void> {
    return this.#enqueue(header);
  }

  /** Adds everything in a directory. `prefix` is empty or ends in a slash. */
  async addContents(directory: Entry, prefix: string): Promise<void> {
    let names: string[] = [];
    try {
      names = this.#tree.list(directory);
    } catch (cause) {
      if (systemErrorCode(cause) !== 'ENOENT') throw cause;
    }
    for (const name of names) await this.add(directory, name, prefix + name);
  }

  /** Writes the remaining entries and the end of the archive. */
  async finish(): Promise<void> {
    await this.#writeBatch();
    this.#write(END_OF_ARCHIVE);
    this.#flush();
  }

  /** Writes the remaining entries, so that another writer can continue the archive. */
  async drain(): Promise<void> {
    await this.#writeBatch();
    this.#flush();
  }

  /** Takes ownership of `file`. */
  async #addFile(file: Entry, name: string): Promise<void> {
    const { stats } = file;
    const header = { ...BARE_HEADER, ...metadataOf(stats), name };
    const inode = `${stats.dev}:${stats.ino}`;
    const linkName = this.#linkedNames.get(inode);
    if (linkName === undefined && !file.isKernelFile) {
      if (stats.nlink > 1) this.#linkedNames.set(inode, name);
      return await this.#enqueue({ ...header, sizeBytes: Number(stats.size) }, file);
    }
    file[Symbol.dispose]();
    if (linkName !== undefined) await this.#enqueue({ ...header, kind: 'hardLink', linkName });
  }

  async #enqueue(header: TarHeader, file?: Entry): Promise<void> {
    if (this.#batch.push({ header, ...(file && { file }) }) >= BATCH_FILES) await this.#writeBatch();
  }

  async #writeBatch(): Promise<void> {
    const batch = this.#batch.splice(0);
    const files = batch.flatMap(({ file }) => file ?? []);
    try {
      const xattrs = await readCapabilities(
        files.filter(({ stats }) => (stats.mode & 0o111n) !== 0n && stats.size > 0),
      );
      for (const { header, file } of batch) {
        this.#write(this.#encode({ ...header, xattrs: (file && xattrs.get(file)) ?? header.xattrs }));
        if (file !== undefined) this.#writeContent(file, header.sizeBytes);
      }
    } finally {
      for (const file of files) file[Symbol.dispose]();
    }
  }

  #writeContent(file: Entry, sizeBytes: number): void {
    let fd: number | undefined;
    try {
      // The descriptor is known to be a regular file, so this cannot open a device that has taken over the name.
      fd = openSync(descriptorPath(file.fd), 'r');
      for (let remainingBytes = sizeBytes; remainingBytes > 0; ) {
        const chunk = Buffer.allocUnsafe(Math.min(remainingBytes, CHUNK_BYTES));
        const bytesRead = readSync(fd, chunk);
        if (bytesRead === 0) throw changedError(file);
        this.#write(chunk.subarray(0, bytesRead));
        remainingBytes -= bytesRead;
        reportProgress();
      }
      this.#write(padding(sizeBytes));
    } catch (cause) {
      throw fileError(cause, file.path);
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  }

  #write(bytes: Buffer): void {
    if (this.#outputBytes >= CHUNK_BYTES) this.#flush();
    this.#output.push(bytes);
    this.#outputBytes += bytes.length;
  }

  #flush(): void {
    this.#send(Buffer.concat(this.#output));
    this.#output = [];
    this.#outputBytes = 0;
  }
}

function changedError({ path }: Entry): Error {
  return embeddedError('container-file-failed', {
    path: displayName(path),
    reason: 'it changed while it was being read',
  });
}

/** Returns the capabilities of executables, which programs such as ping depend on. Node.js cannot read extended attributes. */
async function readCapabilities(files: readonly Entry[]): Promise<Map<Entry, TarHeader['xattrs']>> {
  const capabilities = new Map<Entry, TarHeader['xattrs']>();
  if (files.length === 0) return capabilities;
  const byPath = new Map(files.map((file, index) => [toolPath(index), file]));
  const flags = ['--dereference', '--hard-dereference', '--absolute-names', '--numeric-owner', '--format=posix'];
  const args = [
    ...flags,
    '--xattrs',
    '--xattrs-include=security.capability',
    '-b',
    '128',
    '-cf',
    '-',
    ...byPath.keys(),
  ];
  // tar exits with 1 if a file changed. Its copy of the content is not used.
  for await (const { header } of readTar(runTool('tar', args, files, [0, 1]))) {
    const file = byPath.get(header.name);
    if (file !== undefined) capabilities.set(file, header.xattrs);
  }
  return capabilities;
}

function metadataOf(stats: BigIntStats): Pick<TarHeader, 'mode' | 'uid' | 'gid' | 'modifiedAt'> {
  const seconds = Number(stats.mtimeMs / 1000n);
  return {
    mode: Number(stats.mode & 0o7777n),
    uid: Number(stats.uid),
    gid: Number(stats.gid),
    modifiedAt: String(Math.min(Math.max(seconds, 0), MAX_MODIFIED_AT)),
  };
}

/** Returns the header of anything but a regular file, or `undefined` for a socket. */
export function headerOf(stats: BigIntStats, name: string): TarHeader | undefined {
  const header = (kind: TarKind): TarHeader => ({ ...BARE_HEADER, ...metadataOf(stats), kind, name });
  if (stats.isDirectory()) return { ...header('directory'), name: name.endsWith('/') ? name : `${name}/` };
  if (stats.isSymbolicLink()) return header('symlink');
  if (stats.isFIFO()) return header('fifo');
  if (stats.isSocket()) return undefined;
  // See makedev(3) for the layout of a device number.
  const deviceMajor = Number((stats.rdev >> 8n) & 0xfffn);
  const deviceMinor = Number((stats.rdev & 0xffn) | ((stats.rdev >> 12n) & 0xfff00n));
  return { ...header(stats.isBlockDevice() ? 'blockDevice' : 'characterDevice'), deviceMajor, deviceMinor };
}
