import { mkdir } from 'node:fs/promises';
import { errorCode, execOutput, removeTree } from '../../os/index.ts';
import { imageError } from '../errors.ts';

/** Flushes the whole file system that contains `directory`. An fsync for each file of an image would take minutes. */
export async function syncFilesystem(directory: string): Promise<void> {
  await execOutput('sync', ['-f', directory]);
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
