import {
  type BigIntStats,
  closeSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  readSync,
  statfsSync,
} from 'node:fs';
import { basename, dirname } from 'node:path/posix';
import { readAttributeSync, reportProgress } from '../../../../os/index.ts';
import { systemErrorCode } from '../../../errors.ts';
import { embeddedError } from '../../errors.ts';
import { descriptorPath, displayName, O_PATH, OPEN_ENTRY, pathAt } from '../../rootfs/descriptors.ts';
import { CHUNK_BYTES, checkPathLength, DIRECTORY_MODE, Tree, TreeEntry } from './tree.ts';

/** The statfs(2) magic numbers of proc, sysfs, cgroup and cgroup2. Their files have no meaningful size, and they control the kernel. */
const KERNEL_FILE_SYSTEMS: ReadonlySet<number> = new Set([0x9fa0, 0x6265_6572, 0x0027_e0eb, 0x6367_7270]);

/** An open file of any type. It keeps referring to the same file, whatever the container renames or replaces. */
export class Entry extends TreeEntry {
  readonly fd: number;
  readonly stats: BigIntStats;
  readonly isKernelFile: boolean;

  constructor(fd: number, path: string, parent?: Entry) {
    super(path);
    this.fd = fd;
    this.stats = fstatSync(fd, { bigint: true });
    this.isKernelFile =
      this.stats.dev === parent?.stats.dev
        ? parent.isKernelFile
        : !this.stats.isSymbolicLink() && KERNEL_FILE_SYSTEMS.has(statfsSync(descriptorPath(fd)).type);
  }

  /** Identifies the mount that the file is on. Unlike the device number, it tells bind mounts of one file system apart. */
  mountId(): string | undefined {
    return /^mnt_id:\s*(\d+)$/m.exec(readFileSync(`/proc/self/fdinfo/${this.fd}`, 'latin1'))?.[1];
  }

  [Symbol.dispose](): void {
    closeSync(this.fd);
  }
}

/**
 * An untrusted directory tree, which may change at any time.
 *
 * The kernel only ever looks up one component in an open directory, and never `..` or the target of a symlink. Every path is therefore
 * interpreted as if the tree were the root file system. All paths and names are raw names (see `toRawName`).
 */
export class FileTree extends Tree<Entry> {
  readonly #rootPath: string;
  /** The trusted paths that take the place of paths in the tree. */
  readonly #attached = new Map<string, string>();

  /** @param rootPath A trusted path of the root directory. */
  constructor(rootPath: string) {
    super();
    this.#rootPath = rootPath;
  }

  /** Shows the trusted path `source` at the resolved `path`, as a mount would. Nothing is mounted on a path that a container controls. */
  attach(path: string, source: string): void {
    for (const hidden of this.#attached.keys()) if (hidden.startsWith(`${path}/`)) this.#attached.delete(hidden);
    this.#attached.set(path, source);
  }

  open(directory: Entry, name: string): Entry | undefined {
    const path = directory.childPath(name);
    checkPathLength(path);
    try {
      return new Entry(openSync(this.#attached.get(path) ?? pathAt(directory.fd, name), OPEN_ENTRY), path, directory);
    } catch (cause) {
      if (systemErrorCode(cause) === 'ENOENT') return undefined;
      throw cause;
    }
  }

  list(directory: Entry): string[] {
    const names = new Set(readdirSync(descriptorPath(directory.fd), 'latin1'));
    for (const path of this.#attached.keys()) if (dirname(path) === directory.path) names.add(basename(path));
    return [...names].sort();
  }

  readLink(directory: Entry, name: string): string | undefined {
    if (this.#attached.has(directory.childPath(name))) return undefined;
    try {
      return readlinkSync(pathAt(directory.fd, name), 'latin1');
    } catch (cause) {
      if (systemErrorCode(cause) === 'ENOENT' || systemErrorCode(cause) === 'EINVAL') return undefined;
      throw cause;
    }
  }

  *readContent(file: Entry): Generator<Buffer> {
    // The descriptor is known to be a regular file, so this cannot open a device that has taken over the name.
    const fd = openSync(descriptorPath(file.fd), 'r');
    try {
      for (let remainingBytes = Number(file.stats.size); remainingBytes > 0;) {
        const chunk = Buffer.allocUnsafe(Math.min(remainingBytes, CHUNK_BYTES));
        const bytesRead = readSync(fd, chunk);
        if (bytesRead === 0) throw changedError(file);
        yield chunk.subarray(0, bytesRead);
        remainingBytes -= bytesRead;
        reportProgress();
      }
    } finally {
      closeSync(fd);
    }
  }

  readAttribute(file: Entry, name: string): string | undefined {
    return readAttributeSync(file.fd, name);
  }

  protected openRoot(): Entry {
    return new Entry(openSync(this.#rootPath, O_PATH), '/');
  }

  protected createDirectory(parent: Entry, name: string): void {
    makeDirectory(parent, name);
  }
}

export function changedError({ path }: TreeEntry): Error {
  return embeddedError('container-file-failed', {
    path: displayName(path),
    reason: 'it changed while it was being read',
  });
}

/** Creates a directory, unless the container has just created something with that name. */
export function makeDirectory(parent: Entry, name: string): void {
  try {
    mkdirSync(pathAt(parent.fd, name), { mode: DIRECTORY_MODE });
  } catch (cause) {
    if (systemErrorCode(cause) !== 'EEXIST') throw cause;
  }
}
