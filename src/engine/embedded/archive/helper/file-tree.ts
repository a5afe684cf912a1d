import {
  type BigIntStats,
  closeSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  statfsSync,
} from 'node:fs';
import { basename, dirname } from 'node:path/posix';
import { MAX_PATH_BYTES } from '../../../../images/layers/index.ts';
import { systemErrorCode } from '../../../errors.ts';
import { embeddedError } from '../../errors.ts';
import {
  descriptorPath,
  displayName,
  MAX_LINKS,
  O_PATH,
  OPEN_ENTRY,
  pathAt,
  splitPath,
} from '../../rootfs/descriptors.ts';

/** The statfs(2) magic numbers of proc, sysfs, cgroup and cgroup2. Their files have no meaningful size, and they control the kernel. */
const KERNEL_FILE_SYSTEMS: ReadonlySet<number> = new Set([0x9fa0, 0x6265_6572, 0x0027_e0eb, 0x6367_7270]);
/** The mode of directories that are created as parents. */
const DIRECTORY_MODE = 0o755;

/** An open file of any type. It keeps referring to the same file, whatever the container renames or replaces. */
export class Entry implements Disposable {
  readonly fd: number;
  /** The absolute path in the tree at the time of the lookup, as a raw name. It contains no symlinks. */
  readonly path: string;
  readonly stats: BigIntStats;
  /** Whether the file belongs to a file system such as /proc. */
  readonly isKernelFile: boolean;

  constructor(fd: number, path: string, parent?: Entry) {
    this.fd = fd;
    this.path = path;
    this.stats = fstatSync(fd, { bigint: true });
    this.isKernelFile =
      this.stats.dev === parent?.stats.dev
        ? parent.isKernelFile
        : !this.stats.isSymbolicLink() && KERNEL_FILE_SYSTEMS.has(statfsSync(descriptorPath(fd)).type);
  }

  /** Returns the path in the tree of a name in this directory. */
  childPath(name: string): string {
    if (name === '.') return this.path;
    return this.path === '/' ? `/${name}` : `${this.path}/${name}`;
  }

  /** Identifies the mount that the file is on. Unlike the device number, it tells bind mounts of one file system apart. */
  mountId(): string | undefined {
    return /^mnt_id:\s*(\d+)$/m.exec(readFileSync(`/proc/self/fdinfo/${this.fd}`, 'latin1'))?.[1];
  }

  [Symbol.dispose](): void {
    closeSync(this.fd);
  }
}

/** A name in an open directory. The name may not exist. Disposing of the location closes the directory. */
export interface Location extends Disposable {
  readonly directory: Entry;
  /** A single component, or `.` for the directory itself. */
  readonly name: string;
  readonly path: string;
}

export interface ResolveOptions {
  /** Follows a symlink in the last component too. */
  readonly followLast?: boolean;
  /** Makes the lookup create missing parents. It is called with the path of each, and can throw to prevent that. */
  readonly onMissing?: (path: string) => void;
}

/**
 * An untrusted directory tree, which may change at any time.
 *
 * The kernel only ever looks up one component in an open directory, and never `..` or the target of a symlink. Every path is therefore
 * interpreted as if the tree were the root file system. All paths and names are raw names (see `toRawName`).
 */
export class FileTree {
  readonly #rootPath: string;
  /** The trusted paths that take the place of paths in the tree. */
  readonly #attached = new Map<string, string>();

  /** @param rootPath A trusted path of the root directory. */
  constructor(rootPath: string) {
    this.#rootPath = rootPath;
  }

  /** Shows the trusted path `source` at the resolved `path`, as a mount would. Nothing is mounted on a path that a container controls. */
  attach(path: string, source: string): void {
    for (const hidden of this.#attached.keys()) if (hidden.startsWith(`${path}/`)) this.#attached.delete(hidden);
    this.#attached.set(path, source);
  }

  /** Opens a name in a directory without following a symlink. Returns `undefined` if it does not exist. */
  open(directory: Entry, name: string): Entry | undefined {
    const path = directory.childPath(name);
    if (path.length > MAX_PATH_BYTES)
      throw embeddedError('container-file-failed', {
        path: `${displayName(path).slice(0, 100)}…`,
        reason: 'name too long',
      });
    try {
      return new Entry(openSync(this.#attached.get(path) ?? pathAt(directory.fd, name), OPEN_ENTRY), path, directory);
    } catch (cause) {
      if (systemErrorCode(cause) === 'ENOENT') return undefined;
      throw cause;
    }
  }

  /** Returns the names in a directory, sorted. */
  list(directory: Entry): string[] {
    const names = new Set(readdirSync(descriptorPath(directory.fd), 'latin1'));
    for (const path of this.#attached.keys()) if (dirname(path) === directory.path) names.add(basename(path));
    return [...names].sort();
  }

  /** Returns the target of a symlink, or `undefined` if the name is no longer a symlink. */
  readLink(directory: Entry, name: string): string | undefined {
    try {
      return readlinkSync(pathAt(directory.fd, name), 'latin1');
    } catch (cause) {
      if (systemErrorCode(cause) === 'ENOENT' || systemErrorCode(cause) === 'EINVAL') return undefined;
      throw cause;
    }
  }

  /**
   * Resolves all but the last component of a path. Returns `undefined` if a parent is missing or is not a directory.
   *
   * @throws {RucheError} `container-path-loops`, or `container-path-virtual` for a path inside /proc or /sys.
   */
  resolve(path: string, { followLast = false, onMissing }: ResolveOptions = {}): Location | undefined {
    const remaining = splitPath(path).reverse();
    /** The ancestors of `directory`, from the root down. */
    const ancestors: Entry[] = [];
    let directory = new Entry(openSync(this.#rootPath, O_PATH), '/');
    let location: Location | undefined;
    const leave = (): void => {
      const parent = ancestors.pop();
      if (parent === undefined) return;
      directory[Symbol.dispose]();
      directory = parent;
    };
    let links = 0;
    const followLink = (target: string): void => {
      if (++links > MAX_LINKS) throw embeddedError('container-path-loops', { path: displayName(path) });
      while (target.startsWith('/') && ancestors.length > 0) leave();
      remaining.push(...splitPath(target).reverse());
    };
    try {
      for (;;) {
        const name = remaining.pop() ?? '.';
        if (name === '..') {
          leave();
          continue;
        }
        if (directory.isKernelFile) throw embeddedError('container-path-virtual', { path: displayName(path) });
        const isLast = remaining.length === 0;
        const target = this.#attached.has(directory.childPath(name)) ? undefined : this.readLink(directory, name);
        if (target !== undefined && (followLast || !isLast)) {
          followLink(target);
        } else if (isLast) {
          const parent = directory;
          location = {
            directory,
            name,
            path: parent.childPath(name),
            [Symbol.dispose]: () => parent[Symbol.dispose](),
          };
          return location;
        } else {
          const next = this.#openDirectory(directory, name, onMissing);
          if (next === undefined) return undefined;
          ancestors.push(directory);
          directory = next;
        }
      }
    } finally {
      for (const ancestor of ancestors) ancestor[Symbol.dispose]();
      if (location === undefined) directory[Symbol.dispose]();
    }
  }

  /** Opens the file at `path`, following all symlinks. Returns `undefined` if it does not exist. */
  find(path: string): Entry | undefined {
    using location = this.resolve(path, { followLast: true });
    return location && this.open(location.directory, location.name);
  }

  /** Opens the directory at `path`, creating it and its parents if necessary. See `ResolveOptions` for `onMissing`. */
  ensureDirectory(path: string, onMissing: (path: string) => void): Entry {
    using location = this.resolve(path, { followLast: true, onMissing });
    const directory = location && this.#openDirectory(location.directory, location.name, onMissing);
    if (directory === undefined) throw embeddedError('container-path-not-directory', { path: displayName(path) });
    if (!directory.isKernelFile) return directory;
    directory[Symbol.dispose]();
    throw embeddedError('container-path-virtual', { path: displayName(path) });
  }

  #openDirectory(parent: Entry, name: string, onMissing: ResolveOptions['onMissing']): Entry | undefined {
    let entry = this.open(parent, name);
    if (entry === undefined && onMissing !== undefined) {
      onMissing(parent.childPath(name));
      makeDirectory(parent, name);
      entry = this.open(parent, name);
    }
    if (entry?.stats.isDirectory()) return entry;
    entry?.[Symbol.dispose]();
    return undefined;
  }
}

/** Creates a directory, unless the container has just created something with that name. */
export function makeDirectory(parent: Entry, name: string): void {
  try {
    mkdirSync(pathAt(parent.fd, name), { mode: DIRECTORY_MODE });
  } catch (cause) {
    if (systemErrorCode(cause) !== 'EEXIST') throw cause;
  }
}
