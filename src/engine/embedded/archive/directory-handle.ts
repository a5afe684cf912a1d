import { constants, type Stats } from 'node:fs';
import { type FileHandle, lstat, open, readlink } from 'node:fs/promises';
import { embeddedError } from '../errors.ts';

/** A directory that is open just to look up names in it. Node has no name for the flag; it is the same on all of Linux. */
const O_PATH = 0o10000000;
/** As the kernel's limit of symbolic links in one path. */
const MAX_LINKS = 40;

/**
 * The path of one name in a directory that is held open: what `openat` and its kin do. Nothing that happens to the directory's own path
 * meanwhile leads elsewhere. Names are latin1, one character per byte, as in `TarHeader`.
 */
export function inside(directory: FileHandle, name: string): Buffer {
  return Buffer.from(`/proc/self/fd/${directory.fd}/${name}`, 'latin1');
}

/** The same for other programs, as long as the directory is held. Their arguments are text, which a name on a disk need not be. */
export function insideForOthers(directory: FileHandle, name: string): string {
  const text = Buffer.from(name, 'latin1').toString('utf8');
  if (Buffer.from(text).toString('latin1') !== name) throw embeddedError('container-path-no-text', { path: text });
  return `/proc/${process.pid}/fd/${directory.fd}/${text}`;
}

/** Holds a directory by its path on this machine; `/proc/PID/root` is one. */
export function holdRoot(path: string): Promise<FileHandle> {
  return open(path, O_PATH | constants.O_DIRECTORY);
}

/** Holds what is a directory under this name, and no link to one. */
export function hold(directory: FileHandle, name: string): Promise<FileHandle> {
  return open(inside(directory, name), O_PATH | constants.O_DIRECTORY | constants.O_NOFOLLOW);
}

/** Holds whatever is under this name, be it a link, to look at it or to change its mode. */
export function holdAny(directory: FileHandle, name: string): Promise<FileHandle> {
  return open(inside(directory, name), O_PATH | constants.O_NOFOLLOW);
}

/** What is there, links not followed; `undefined` when nothing is. */
export async function statIn(directory: FileHandle, name: string): Promise<Stats | undefined> {
  try {
    return await lstat(inside(directory, name));
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw cause;
  }
}

/** Where a path leads to. Its directory is held until the caller closes it. */
export interface Found {
  readonly directory: FileHandle;
  /** In that directory; `.` for the root itself. */
  readonly name: string;
  /** Absolute within the root, free of links. */
  readonly path: string;
  /** `undefined`: nothing is there yet. */
  readonly stats: Stats | undefined;
}

const namesOf = (path: string): string[] => path.split('/').filter((name) => name !== '' && name !== '.');

/**
 * Follows a path within `root`, as a process whose root that is would: links lead nowhere else, also while somebody moves them about.
 * The last name may be missing, and a link under it is followed only if asked for. Resolves with `undefined` when there is no way there.
 */
export async function follow(root: FileHandle, path: string, followsLast: boolean): Promise<Found | undefined> {
  let rest = namesOf(path);
  let at: string[] = [];
  let links = 0;
  let directory = await hold(root, '.');
  const restart = async (before: readonly string[]): Promise<void> => {
    const former = directory;
    directory = await hold(root, '.');
    await former.close();
    rest = [...before, ...rest];
    at = [];
  };
  let isFound = false;
  try {
    for (let name = rest.shift(); name !== undefined; name = rest.shift()) {
      if (name === '..') {
        await restart(at.slice(0, -1));
        continue;
      }
      const stats = await statIn(directory, name);
      const isLast = rest.length === 0;
      if (stats?.isSymbolicLink() === true && (!isLast || followsLast)) {
        if (++links > MAX_LINKS) throw embeddedError('container-path-loops', { path });
        const target = await readlink(inside(directory, name), 'latin1');
        await restart(target.startsWith('/') ? namesOf(target) : [...at, ...namesOf(target)]);
        continue;
      }
      if (isLast) {
        isFound = true;
        return { directory, name, path: `/${[...at, name].join('/')}`, stats };
      }
      if (stats?.isDirectory() !== true) return undefined;
      const next = await hold(directory, name);
      await directory.close();
      directory = next;
      at.push(name);
    }
    isFound = true;
    return { directory, name: '.', path: '/', stats: await statIn(directory, '.') };
  } finally {
    if (!isFound) await directory.close();
  }
}
