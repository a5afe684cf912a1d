// The recursive removal of Node.js works with paths. A concurrent rename can redirect it through a symlink, and it fails on a tree
// that is deeper than PATH_MAX. It must not be used on files that come from an image or a container.
import { closeSync, constants, opendirSync, openSync, rmdirSync, unlinkSync } from 'node:fs';
import { lstat, unlink } from 'node:fs/promises';
import { describeExit, exec } from '../../../os/index.ts';
import { systemErrorCode } from '../../errors.ts';
import { embeddedError } from '../errors.ts';
import { descriptorPath, OPEN_ENTRY, pathAt } from '../rootfs/descriptors.ts';
import { TOOL_ENVIRONMENT } from './command.ts';
import { ignoreMissing } from './path-exists.ts';

/** Enough for the bundle of a container that has written few files, with a link for each of its layers. */
const SMALL_TREE_ENTRIES = 256;
const MAX_MESSAGE_BYTES = 500;

/**
 * Removes a tree with untrusted content. It succeeds if the tree does not exist, and it never enters another file system.
 *
 * @param path A path that the engine chose. rm descends from there through descriptors and follows no symlink.
 */
export async function removeTree(path: string): Promise<void> {
  const stats = await ignoreMissing(lstat(path));
  if (stats === undefined) return;
  if (!stats.isDirectory()) return await ignoreMissing(unlink(path));
  const options = { env: TOOL_ENVIRONMENT, maxOutputBytes: MAX_MESSAGE_BYTES };
  const result = await exec('rm', ['-rf', '--one-file-system', '--', path], options);
  if (result.code !== 0)
    throw embeddedError('engine-files-failed', { path, reason: describeExit(result), systemCode: undefined });
}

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
