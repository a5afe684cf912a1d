import {
  BARE_HEADER,
  END_OF_ARCHIVE,
  encodeHeader,
  padding,
  type TarHeader,
  type TarKind,
} from '../../../../images/tar/index.ts';
import { reportProgress } from '../../../../os/index.ts';
import { systemErrorCode } from '../../../errors.ts';
import { changedError } from './file-tree.ts';
import { fileError } from './tools.ts';
import { CHUNK_BYTES, type EntryStats, type Tree, type TreeEntry } from './tree.ts';

const CAPABILITIES = 'security.capability';
/** The largest time that a tar header can hold, in Unix seconds. */
const MAX_MODIFIED_AT = 0o77777777777;

/**
 * Writes files of a tree as a tar archive.
 *
 * A file that is deleted meanwhile is left out, and a file that grows is cut at its earlier size. A file that shrinks or cannot be read
 * fails the archive. As in Docker, sockets are left out, and the only extended attribute is `security.capability`.
 */
export class ArchiveWriter {
  readonly #tree: Tree;
  readonly #send: (bytes: Buffer) => void;
  readonly #encode: (header: TarHeader) => Buffer;
  /** The first name of each file with several hard links, by device and inode. */
  readonly #linkedNames = new Map<string, string>();
  #output: Buffer[] = [];
  #outputBytes = 0;

  /** @param encode Turns each header into bytes. It may change the header, except for its size, and put other entries before it. */
  constructor(tree: Tree, send: (bytes: Buffer) => void, encode = encodeHeader) {
    this.#tree = tree;
    this.#send = send;
    this.#encode = encode;
  }

  /** Adds the file `name` in `directory` as `archiveName`, by default with everything below it. Returns false for a socket or a missing file. */
  async add(directory: TreeEntry, name: string, archiveName: string, { withContents = true } = {}): Promise<boolean> {
    reportProgress();
    try {
      using entry = this.#tree.open(directory, name);
      if (entry?.stats.isFile()) {
        this.#addFile(entry, archiveName);
        return true;
      }
      const header = entry && headerOf(entry.stats, archiveName);
      if (entry === undefined || header === undefined) return false;
      const linkName = header.kind === 'symlink' ? this.#tree.readLink(directory, name) : '';
      if (linkName === undefined) throw changedError(entry);
      this.addHeader({ ...header, linkName });
      // As in Docker, an archive of the root has the directories /dev, /proc and /sys but not their contents.
      const isVirtual = entry.isKernelFile || (entry.path === '/dev' && archiveName === '/dev');
      if (header.kind === 'directory' && withContents && !isVirtual) await this.addContents(entry, header.name);
      return true;
    } catch (cause) {
      throw fileError(cause, directory.childPath(name));
    }
  }

  /** Adds an entry that has no content and no counterpart in the tree. */
  addHeader(header: TarHeader): void {
    this.#write(this.#encode(header));
  }

  /** Adds everything in a directory. `prefix` is empty or ends in a slash. */
  async addContents(directory: TreeEntry, prefix: string): Promise<void> {
    // This empties the call stack, which a deep tree would overflow.
    await Promise.resolve();
    let names: string[] = [];
    try {
      names = this.#tree.list(directory);
    } catch (cause) {
      if (systemErrorCode(cause) !== 'ENOENT') throw cause;
    }
    for (const name of names) await this.add(directory, name, prefix + name);
  }

  /** Writes the end of the archive. */
  finish(): void {
    this.#write(END_OF_ARCHIVE);
    this.#flush();
  }

  /** Sends the buffered output, so that another writer can continue the archive. */
  drain(): void {
    this.#flush();
  }

  #addFile(file: TreeEntry, name: string): void {
    const { stats } = file;
    const header = { ...BARE_HEADER, ...metadataOf(stats), name };
    const inode = `${stats.dev}:${stats.ino}`;
    const linkName = this.#linkedNames.get(inode);
    if (linkName !== undefined) {
      this.addHeader({ ...header, kind: 'hardLink', linkName });
    } else if (!file.isKernelFile) {
      if (stats.nlink > 1) this.#linkedNames.set(inode, name);
      this.addHeader({ ...header, sizeBytes: Number(stats.size), xattrs: this.#readCapabilities(file) });
      this.#writeContent(file);
    }
  }

  /** Returns the capabilities of executables, which programs such as ping depend on. */
  #readCapabilities(file: TreeEntry): TarHeader['xattrs'] {
    const { stats } = file;
    const isExecutable = (stats.mode & 0o111n) !== 0n && stats.size > 0;
    const value = isExecutable ? this.#tree.readAttribute(file, CAPABILITIES) : undefined;
    return new Map(value === undefined ? [] : [[CAPABILITIES, value]]);
  }

  #writeContent(file: TreeEntry): void {
    try {
      for (const chunk of this.#tree.readContent(file)) this.#write(chunk);
      this.#write(padding(Number(file.stats.size)));
    } catch (cause) {
      throw fileError(cause, file.path);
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

function metadataOf(stats: EntryStats): Pick<TarHeader, 'mode' | 'uid' | 'gid' | 'modifiedAt'> {
  const seconds = Number(stats.mtimeMs / 1000n);
  return {
    mode: Number(stats.mode & 0o7777n),
    uid: Number(stats.uid),
    gid: Number(stats.gid),
    modifiedAt: String(Math.min(Math.max(seconds, 0), MAX_MODIFIED_AT)),
  };
}

/** Returns the header of anything but a regular file, or `undefined` for a socket. */
export function headerOf(stats: EntryStats, name: string): TarHeader | undefined {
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
