import { constants, type Stats } from 'node:fs';
import { type FileHandle, lstat, open, readlink } from 'node:fs/promises';
import { embeddedError } from '../errors.ts';
import { ignoreMissing } from '../host/path-exists.ts';

/** Opens a file only for path lookups. Node.js does not export this flag, but its value is fixed on Linux. */
const O_PATH = 0o10000000;
/** The same limit that the kernel applies to symlinks in one path. */
const MAX_LINKS = 40;

/**
 * Returns a path for `name` relative to an open directory, like `openat`. The path stays correct even if the directory
 * is moved or replaced. Names are latin1 (one character per byte), as in `TarHeader`.
 */
export function pathAt(directory: FileHandle, name: string): Buffer {
  return Buffer.from(`/proc/self/fd/${directory.fd}/${name}`, 'latin1');
}

/**
 * Like `pathAt`, but for use by other processes while the directory is open.
 *
 * @throws `container-path-not-utf8` if the name is not valid UTF-8 and so cannot be passed as an argument.
 */
export function externalPathAt(directory: FileHandle, name: string): string {
  const text = Buffer.from(name, 'latin1').toString('utf8');
  if (Buffer.from(text).toString('latin1') !== name) throw embeddedError('container-path-not-utf8', { path: text });
  return `/proc/${process.pid}/fd/${directory.fd}/${text}`;
}

/** Opens a directory by its host path, such as `/proc/PID/root`. */
export function openRootDirectory(path: string): Promise<FileHandle> {
  return open(path, O_PATH | constants.O_DIRECTORY);
}

/** Opens a subdirectory. Fails if `name` is a symlink. */
export function openDirectoryAt(directory: FileHandle, name: string): Promise<FileHandle> {
  return open(pathAt(directory, name), O_PATH | constants.O_DIRECTORY | constants.O_NOFOLLOW);
}

/** Opens an entry of any type without following symlinks, in order to inspect it or change its mode. */
export function openEntryAt(directory: FileHandle, name: string): Promise<FileHandle> {
  return open(pathAt(directory, name), O_PATH | constants.O_NOFOLLOW);
}

/** Stats an entry without following symlinks. Returns `undefined` if it does not exist. */
export function statAt(directory: FileHandle, name: string): Promise<Stats | undefined> {
  return ignoreMissing(lstat(pathAt(directory, name)));
}

/** The result of resolving a path. The caller must close `directory`. */
export interface ResolvedPath {
  readonly directory: FileHandle;
  /** The entry name in `directory`, or `.` for the root itself. */
  readonly name: string;
  /** The absolute path within the root, with symlinks resolved. */
  readonly path: string;
  /** `undefined` if the entry does not exist. */
  readonly stats: Stats | undefined;
}

const splitPath = (path: string): string[] => path.split('/').filter((name) => name !== '' && name !== '.');

/**
 * Resolves a path as if `root` were the file system root. Symlinks cannot escape the root, even if they are changed
 * concurrently.
 *
 * The last component may be missing. If it is a symlink, it is followed only when `followLast` is set.
 *
 * @returns `undefined` if a parent is missing or is not a directory.
 */
export async function resolveInRoot(
  root: FileHandle,
  path: string,
  followLast: boolean,
): Promise<ResolvedPath | undefined> {
  let remaining = splitPath(path);
  let components: string[] = [];
  let links = 0;
  let directory = await openDirectoryAt(root, '.');
  const restart = async (prefix: readonly string[]): Promise<void> => {
    const previous = directory;
    directory = await openDirectoryAt(root, '.');
    await previous.close();
    remaining = [...prefix, ...remaining];
    components = [];
  };
  let isFound = false;
  try {
    for (let name = remaining.shift(); name !== undefined; name = remaining.shift()) {
      if (name === '..') {
        await restart(components.slice(0, -1));
        continue;
      }
      const stats = await statAt(directory, name);
      const isLast = remaining.length === 0;
      if (stats?.isSymbolicLink() === true && (!isLast || followLast)) {
        if (++links > MAX_LINKS) throw embeddedError('container-path-loops', { path });
        const target = await readlink(pathAt(directory, name), 'latin1');
        await restart(target.startsWith('/') ? splitPath(target) : [...components, ...splitPath(target)]);
        continue;
      }
      if (isLast) {
        isFound = true;
        return { directory, name, path: `/${[...components, name].join('/')}`, stats };
      }
      if (stats?.isDirectory() !== true) return undefined;
      const next = await openDirectoryAt(directory, name);
      await directory.close();
      directory = next;
      components.push(name);
    }
    isFound = true;
    return { directory, name: '.', path: '/', stats: await statAt(directory, '.') };
  } finally {
    if (!isFound) await directory.close();
  }
}
