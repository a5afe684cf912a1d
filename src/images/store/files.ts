import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { errorCode, execOutput, removeTree, syncDirectory, TOOL_ENVIRONMENT } from '../../os/index.ts';
import { imageError } from '../errors.ts';

/** Syncs the files and directories of one tree. Other entries, such as symlinks, have no content outside their directory and inode. */
export async function syncTree(directory: string, signal: AbortSignal): Promise<void> {
  const regularEntries = ['(', '-type', 'f', '-o', '-type', 'd', ')'];
  const options = { cwd: directory, env: TOOL_ENVIRONMENT, processGroup: true, signal };
  await execOutput('find', ['.', ...regularEntries, '-exec', 'sync', '{}', '+'], options);
  await syncDirectory(dirname(directory));
}

/** Recreates a directory as empty and accessible only to its owner. */
export async function emptyDirectory(directory: string): Promise<void> {
  await removeTree(directory);
  await mkdir(directory, { recursive: true, mode: 0o700 });
}

/** Converts a disk-full or quota error to one that names the directory. Returns other errors unchanged. */
export function explainDiskFull(error: unknown, directory: string): unknown {
  const code = errorCode(error);
  if (code !== 'ENOSPC' && code !== 'EDQUOT') return error;
  return imageError('image-disk-full', { directory, cause: error });
}
