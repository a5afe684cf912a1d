import { constants, readlinkSync, write, writeSync } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../os/index.ts';
import { type Disk, type DiskFile, DiskFullError, type OpenFileOptions } from './disk.ts';

/** Zeros are written in small chunks, because the kernel processes a whole cached chunk for every later small write. */
const ZERO_CHUNK = Buffer.alloc(64 * 1024);

/** A write of up to this many bytes takes barely longer than its sync. */
const MAX_BLOCKING_WRITE_BYTES = 64 * 1024;

/**
 * Opens a local directory as a `Disk`. Files are created with mode 0600.
 *
 * @param mayBlock Reports whether the current thread may block. If so, small synced writes are synchronous, because a
 *   round trip to the thread pool adds a tenth to their duration.
 */
export async function openNodeDisk(directory: string, mayBlock: () => boolean = () => false): Promise<Disk> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  return {
    open: (name, options) => mapDiskFullError(() => openFile(join(directory, name), options, mayBlock)),
    list: () => readdir(directory),
    rename: (from, to) => mapDiskFullError(() => rename(join(directory, from), join(directory, to))),
    remove: (name) => rm(join(directory, name), { force: true }),
    syncDirectory: () => syncDirectory(directory),
  };
}

async function openFile(
  path: string,
  { create, syncWrites }: OpenFileOptions,
  mayBlock: () => boolean,
): Promise<DiskFile> {
  const isSynced = syncWrites !== undefined;
  // With O_DSYNC, the kernel performs the equivalent of fdatasync before a write returns. This takes one thread pool
  // round trip instead of two.
  const flags = constants.O_RDWR | (create ? constants.O_CREAT : 0) | (isSynced ? constants.O_DSYNC : 0);
  return new NodeFile(await open(path, flags, 0o600), path, { isSynced, mayBlock });
}

class NodeFile implements DiskFile {
  readonly #handle: FileHandle;
  readonly #path: string;
  readonly #isSynced: boolean;
  readonly #mayBlock: () => boolean;

  constructor(
    handle: FileHandle,
    path: string,
    { isSynced, mayBlock }: { readonly isSynced: boolean; readonly mayBlock: () => boolean },
  ) {
    this.#handle = handle;
    this.#path = path;
    this.#isSynced = isSynced;
    this.#mayBlock = mayBlock;
  }

  async size(): Promise<number> {
    return (await this.#handle.stat()).size;
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const buffer = Buffer.alloc(length);
    let filled = 0;
    while (filled < length) {
      const { bytesRead } = await this.#handle.read(buffer, filled, length - filled, offset + filled);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return buffer.subarray(0, filled);
  }

  async write(offset: number, bytes: Uint8Array): Promise<void> {
    const shouldBlock = this.#isSynced && bytes.length <= MAX_BLOCKING_WRITE_BYTES && this.#mayBlock();
    await mapDiskFullError(() => (shouldBlock ? writeAllBlocking : writeAll)(this.#handle.fd, bytes, offset));
    if (this.#isSynced) this.#throwIfUnlinked();
  }

  truncate(sizeBytes: number): Promise<void> {
    return this.#handle.truncate(sizeBytes);
  }

  async preallocate(sizeBytes: number): Promise<void> {
    for (let at = await this.size(); at < sizeBytes; at += ZERO_CHUNK.length) {
      await this.write(at, ZERO_CHUNK.subarray(0, Math.min(ZERO_CHUNK.length, sizeBytes - at)));
    }
    await mapDiskFullError(() => this.#handle.datasync());
  }

  async sync(): Promise<void> {
    await this.#handle.datasync();
    this.#throwIfUnlinked();
  }

  close(): Promise<void> {
    return this.#handle.close();
  }

  /**
   * Throws if the file has been unlinked, because its data would be missing after a restart. The check does no disk
   * I/O.
   *
   * It avoids `fstat` on purpose. Since Linux 6.13, reading a file's timestamps makes the next write update them. On
   * ext4 without a journal, every sync would then write the inode too.
   */
  #throwIfUnlinked(): void {
    if (readlinkSync(`/proc/self/fd/${this.#handle.fd}`).endsWith(' (deleted)'))
      throw new Error(`${this.#path} was removed while the daemon was running`);
  }
}

/** Uses the callback API, because `FileHandle` promise overhead dominates a small write (`lifecycle` benchmark). */
function writeAll(descriptor: number, bytes: Uint8Array, offset: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const writeFrom = (at: number): void =>
      write(descriptor, bytes, at, bytes.length - at, offset + at, (error, written) => {
        if (error !== null) reject(error);
        else if (at + written < bytes.length) writeFrom(at + written);
        else resolve();
      });
    writeFrom(0);
  });
}

async function writeAllBlocking(descriptor: number, bytes: Uint8Array, offset: number): Promise<void> {
  for (let at = 0; at < bytes.length; ) at += writeSync(descriptor, bytes, at, bytes.length - at, offset + at);
}

async function mapDiskFullError<T>(operation: () => Promise<T>): Promise<T> {
  try {
    return await operation();
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : undefined;
    throw code === 'ENOSPC' || code === 'EDQUOT' ? new DiskFullError(error) : error;
  }
}
