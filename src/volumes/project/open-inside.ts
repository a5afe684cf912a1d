import { closeSync, constants, fstatSync, openSync, readlinkSync } from 'node:fs';
import { errorCode } from '../../os/index.ts';

/** Opens a file of any type without reading it. Node.js has no constant for this flag. */
const O_PATH = 0o10000000;
/** The most symbolic links that one lookup follows. The kernel has the same limit. */
const MAX_LINKS = 40;

/**
 * Opens a path inside a volume, and returns an `O_PATH` descriptor. It follows links itself, one component at a time, and stops
 * before it would leave the volume. The outcome therefore never depends on which files the node has.
 */
export function openInside(directory: string, subpath: string): number {
  const leavesVolume = () => new Error(`a symbolic link leads from ${subpath} out of the volume`);
  // A container can move a directory at any time, so `..` returns to a descriptor instead of being looked up.
  const parents: number[] = [];
  let current = openSync(directory, O_PATH);
  const remaining = subpath.split('/');
  let links = 0;
  try {
    for (let name = remaining.shift(); name !== undefined; name = remaining.shift()) {
      if (name === '' || name === '.') continue;
      if (name === '..') {
        const parent = parents.pop();
        if (parent === undefined) throw leavesVolume();
        closeSync(current);
        current = parent;
        continue;
      }
      const entry = openEntry(`/proc/self/fd/${current}/${name}`, subpath);
      if (typeof entry === 'number') {
        parents.push(current);
        current = entry;
        continue;
      }
      if (entry.link.startsWith('/')) throw leavesVolume();
      if (++links > MAX_LINKS) throw new Error(`${subpath} has too many symbolic links`);
      remaining.unshift(...entry.link.split('/'));
    }
    return current;
  } catch (error) {
    closeSync(current);
    throw error;
  } finally {
    for (const parent of parents) closeSync(parent);
  }
}

/** Returns a descriptor, or the content of a symbolic link. */
function openEntry(path: string, subpath: string): number | { readonly link: string } {
  try {
    const fd = openSync(path, O_PATH | constants.O_NOFOLLOW);
    if (!fstatSync(fd).isSymbolicLink()) return fd;
    closeSync(fd);
    return { link: readlinkSync(path) };
  } catch (cause) {
    throw new Error(`cannot open ${subpath} in the volume: ${errorCode(cause)}`, { cause });
  }
}
