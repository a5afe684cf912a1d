// The recursive removal of Node.js works with paths. A concurrent rename can redirect it through a symlink, and it fails on a tree
// that is deeper than PATH_MAX. It must not be used on files that come from an image or a container.

import { lstat, unlink } from 'node:fs/promises';
import { osError } from './errors.ts';
import { describeExit, exec } from './exec.ts';
import { undefinedIfNotFound } from './processes.ts';
import { TOOL_ENVIRONMENT } from './tools.ts';

const MAX_MESSAGE_BYTES = 500;

/**
 * Removes a tree with untrusted content. It succeeds if the tree does not exist, and it never enters another file system.
 *
 * @param path A path that the daemon chose. rm descends from there through descriptors and follows no symlink.
 */
export async function removeTree(path: string): Promise<void> {
  const stats = await lstat(path).catch(undefinedIfNotFound);
  if (stats === undefined) return;
  if (!stats.isDirectory()) return await unlink(path).catch(undefinedIfNotFound);
  const options = { env: TOOL_ENVIRONMENT, maxOutputBytes: MAX_MESSAGE_BYTES };
  const result = await exec('rm', ['-rf', '--one-file-system', '--', path], options);
  if (result.code !== 0)
    throw osError('engine-files-failed', { path, reason: describeExit(result), systemCode: undefined });
}
