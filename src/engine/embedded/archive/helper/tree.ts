import type { BigIntStats } from 'node:fs';
import { MAX_PATH_BYTES } from '../../../../images/layers/index.ts';
import { embeddedError } from '../../errors.ts';
import { displayName, MAX_LINKS, splitPath } from '../../rootfs/descriptors.ts';

/** The mode of directories that are created as parents. */
export const DIRECTORY_MODE = 0o755;
/** The size of reads, and of the pieces in which an archive is sent. */
export const CHUNK_BYTES = 256 * 1024;

export type EntryStats = Pick<
  BigIntStats,
  | 'dev'
  | 'ino'
  | 'nlink'
  | 'mode'
  | 'uid'
  | 'gid'
  | 'rdev'
  | 'size'
  | 'mtimeMs'
  | 'isFile'
  | 'isDirectory'
  | 'isSymbolicLink'
  | 'isFIFO'
  | 'isSocket'
  | 'isBlockDevice'
>;

/** A file of any type in a tree. */
export abstract class TreeEntry implements Disposable {
  /** The absolute path in the tree at the time of the lookup, as a raw name. It contains no symlinks. */
  readonly path: string;
  abstract readonly stats: EntryStats;
  /** Whether the file belongs to a file system such as /proc. */
  abstract readonly isKernelFile: boolean;

  constructor(path: string) {
    this.path = path;
  }

  /** Returns the path in the tree of a name in this directory. */
  childPath(name: string): string {
    if (name === '.') return this.path;
    return this.path === '/' ? `/${name}` : `${this.path}/${name}`;
  }

  abstract [Symbol.dispose](): void;
}

/** A name in an open directory. The name may not exist. Disposing of the location closes the directory. */
export interface Location<E extends TreeEntry = TreeEntry> extends Disposable {
  readonly directory: E;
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

/** Resolves paths as if a tree were the root file system. All paths and names are raw names (see `toRawName`). */
export abstract class Tree<E extends TreeEntry = TreeEntry> {
  /** Opens a name in a directory without following a symlink. Returns `undefined` if it does not exist. */
  abstract open(directory: E, name: string): E | undefined;
  /** Returns the names in a directory, sorted. */
  abstract list(directory: E): string[];
  /** Returns the target of a symlink, or `undefined` if the name is not a symlink. */
  abstract readLink(directory: E, name: string): string | undefined;
  /** Yields as many bytes of a regular file as its entry has. */
  abstract readContent(file: E): Iterable<Buffer>;
  abstract readAttribute(file: E, name: string): string | undefined;
  protected abstract openRoot(): E;
  protected abstract createDirectory(parent: E, name: string): void;

  /**
   * Resolves all but the last component of a path. Returns `undefined` if a parent is missing or is not a directory.
   *
   * @throws {RucheError} `container-path-loops`, or `container-path-virtual` for a path inside /proc or /sys.
   */
  resolve(path: string, { followLast = false, onMissing }: ResolveOptions = {}): Location<E> | undefined {
    const remaining = splitPath(path).reverse();
    /** The ancestors of `directory`, from the root down. */
    const ancestors: E[] = [];
    let directory = this.openRoot();
    let location: Location<E> | undefined;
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
        const target = this.readLink(directory, name);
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
  find(path: string): E | undefined {
    using location = this.resolve(path, { followLast: true });
    return location && this.open(location.directory, location.name);
  }

  /** Opens the directory at `path`, creating it and its parents if necessary. See `ResolveOptions` for `onMissing`. */
  ensureDirectory(path: string, onMissing: (path: string) => void): E {
    using location = this.resolve(path, { followLast: true, onMissing });
    const directory = location && this.#openDirectory(location.directory, location.name, onMissing);
    if (directory === undefined) throw embeddedError('container-path-not-directory', { path: displayName(path) });
    if (!directory.isKernelFile) return directory;
    directory[Symbol.dispose]();
    throw embeddedError('container-path-virtual', { path: displayName(path) });
  }

  #openDirectory(parent: E, name: string, onMissing: ResolveOptions['onMissing']): E | undefined {
    let entry = this.open(parent, name);
    if (entry === undefined && onMissing !== undefined) {
      onMissing(parent.childPath(name));
      this.createDirectory(parent, name);
      entry = this.open(parent, name);
    }
    if (entry?.stats.isDirectory()) return entry;
    entry?.[Symbol.dispose]();
    return undefined;
  }
}

export function checkPathLength(path: string): void {
  if (path.length > MAX_PATH_BYTES)
    throw embeddedError('container-file-failed', {
      path: `${displayName(path).slice(0, 100)}…`,
      reason: 'name too long',
    });
}
