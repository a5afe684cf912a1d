import { closeSync, constants, opendirSync, openSync, rmdirSync, unlinkSync } from 'node:fs';
import { systemErrorCode } from '../../errors.ts';
import { descriptorPath, OPEN_ENTRY, pathAt } from '../rootfs/descriptors.ts';

/** Enough for the bundle of a container that has written few files, with a link for each of its layers. */
const SMALL_TREE_ENTRIES = 256;

/** Removes a small tree synchronously, which saves starting a process. If it returns false, call `removeTree` for the rest. */
export function tryRemoveSmallTree(path: string): boolean {
  let remainingEntries = SMALL_TREE_ENTRIES;
  const remove = (entryPath: string | Buffer): boolean => {
    if (--remainingEntries < 0) return false;
    try {
      unlinkSync(entryPath);
      return true;
    } catch (cause) {
      if (systemErrorCode(cause) !== 'EISDIR') return systemErrorCode(cause) === 'ENOENT';
    }
    // This fails with EBUSY for a mount point, whose contents must stay.
    const rmdirError = tryRmdir(entryPath);
    if (rmdirError !== 'ENOTEMPTY') return rmdirError === undefined;
    const fd = openSync(entryPath, OPEN_ENTRY | constants.O_DIRECTORY);
    try {
      using directory = opendirSync(descriptorPath(fd), { encoding: 'latin1' });
      for (let entry = directory.readSync(); entry !== null; entry = directory.readSync()) {
        if (!remove(pathAt(fd, entry.name))) return false;
      }
    } finally {
      closeSync(fd);
    }
    return tryRmdir(entryPath) === undefined;
  };
  try {
    return remove(path);
  } catch {
    // `removeTree` reports the problem if it persists.
    return false;
  }
}

/** Returns the error code if the directory cannot be removed. */
function tryRmdir(path: string | Buffer): string | undefined {
  try {
    rmdirSync(path);
    return undefined;
  } catch (cause) {
    return systemErrorCode(cause) ?? 'unknown';
  }
}
