import { constants, mkdir, open, readdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { errorCode, removeTree, syncDirectory } from '../../os/index.ts';
import { imageError } from '../errors.ts';

/** Syncs the files and directories of one tree. Other entries, such as symlinks, have no content outside their directory and inode. */
export async function syncTree(directory: string, signal: AbortSignal): Promise<void> {
  await syncEntry(Buffer.from(directory), true, signal);
  await syncDirectory(dirname(directory));
}

/** The program `sync` cannot do this, because Ubuntu's flushes all file systems even if it is given a file. */
async function syncEntry(path: Buffer, isDirectory: boolean, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  await using handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW);
  // Paths through the descriptor stay short in a deep tree, and names in any encoding stay intact.
  const prefix = Buffer.from(`/proc/self/fd/${handle.fd}/`);
  const entries = isDirectory ? await readdir(prefix, { encoding: 'buffer', withFileTypes: true }) : [];
  for (const entry of entries)
    if (entry.isFile() || entry.isDirectory())
      await syncEntry(Buffer.concat([prefix, entry.name]), entry.isDirectory(), signal);
  await handle.sync();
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
