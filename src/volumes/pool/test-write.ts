import { constants, open } from 'node:fs/promises';
import { errorCode } from '../../os/index.ts';
import { allocateAligned } from './direct-io.ts';

const BLOCK_BYTES = 4096;
/** The errors that show a failed disk. After one, btrfs turns read-only. A lack of space or of file descriptors is not among them. */
const DISK_ERRORS: readonly unknown[] = ['EIO', 'EROFS', 'ENXIO', 'ENODEV', 'EUCLEAN'];

let alignedBlock: Uint8Array | undefined;

/**
 * Overwrites the one block of a file, and reports whether the disk has failed that write. It never rejects.
 *
 * The write uses direct I/O instead of `fsync`. It reaches the disk either way, but `fsync` can wait for a btrfs commit
 * with all dirty data of the pool, so that a busy pool would look like one that hangs.
 */
export async function hasTestWriteFailed(path: string): Promise<boolean> {
  try {
    alignedBlock ??= allocateAligned(BLOCK_BYTES);
    await using file = await open(path, constants.O_WRONLY | constants.O_CREAT | constants.O_DIRECT, 0o600);
    await file.write(alignedBlock, 0, BLOCK_BYTES, 0);
    return false;
  } catch (error) {
    return DISK_ERRORS.includes(errorCode(error));
  }
}
