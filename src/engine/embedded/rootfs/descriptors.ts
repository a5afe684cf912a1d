// Node.js has no openat(2). A path through /proc/self/fd has the same effect: it starts at the open file, wherever that has moved.
import { constants } from 'node:fs';

/** Opens a file only to refer to it. This has no effect on a device or a FIFO. The value is the same on x86-64 and arm64. */
export const O_PATH = 0o10000000;

/** Opens any kind of file without reading it. For a symlink, the descriptor refers to the link itself. */
export const OPEN_ENTRY = O_PATH | constants.O_NOFOLLOW;

/** The kernel's limit on symlinks in one path. */
export const MAX_LINKS = 40;

/** Returns a path that refers to an open file. */
export function descriptorPath(fd: number): string {
  return `/proc/self/fd/${fd}`;
}

/** Returns the path of `name` in an open directory. Throws unless `name` is a single component that stays in the directory. */
export function pathAt(directoryFd: number, name: string): Buffer {
  if (name === '' || name === '..' || name.includes('/')) throw new Error(`invalid file name ${JSON.stringify(name)}`);
  return Buffer.from(`${descriptorPath(directoryFd)}/${name}`, 'latin1');
}

/** Splits a path into its components, without the empty ones and `.`. */
export function splitPath(path: string): string[] {
  return path.split('/').filter((name) => name !== '' && name !== '.');
}

/** Converts text to a raw name. File names need not be valid UTF-8, so they are held as latin1, with one character per byte. */
export function toRawName(text: string): string {
  return Buffer.from(text).toString('latin1');
}

/** Converts a raw name to text for a message. */
export function displayName(rawName: string): string {
  return Buffer.from(rawName, 'latin1').toString();
}
