import { constants, readlinkSync, write, writeSync } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../os/index.ts';
import { type Disk, type DiskFile, DiskFull, type OpenFileOptions } from './disk.ts';

/** Zeros are written in pieces of this size: the kernel keeps a piece together, and looks at all of it for each small write. */
const ZERO_CHUNK = Buffer.alloc(64 * 1024);

/** A write up to this size takes hardly longer than its sync. */
const SMALL_BYTES = 64 * 1024;

/**
 * A directory of this machine as the log's disk. Files are made with mode 0600. While nobody else needs this thread, as `mayBlock` says, it waits
 * itself for small synced writes: the way to another thread and back takes a tenth of such a write.
 */
export async function openNodeDisk(directory: string, mayBlock: () => boolean = () => false): Promise<Disk> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  return {
    open: (name, options) => translate(() => openFile(join(directory, name), options, mayBlock)),
    list: () => readdir(directory),
    rename: (from, to) => translate(() => rename(join(directory, from), join(directory, to))),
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
  // With O_DSYNC the kernel does what fdatasync would before a write returns: one way to a thread and back instead of two.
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
    const isQuick = this.#isSynced && bytes.length <= SMALL_BYTES && this.#mayBlock();
    await translate(() => (isQuick ? writeNow : writeAll)(this.#handle.fd, bytes, offset));
    if (this.#isSynced) this.#refuseRemoved();
  }

  truncate(sizeBytes: number): Promise<void> {
    return this.#handle.truncate(sizeBytes);
  }

  async preallocate(sizeBytes: number): Promise<void> {
    for (let at = await this.size(); at < sizeBytes; at += ZERO_CHUNK.length) {
      await this.write(at, ZERO_CHUNK.subarray(0, Math.min(ZERO_CHUNK.length, sizeBytes - at)));
    }
    await translate(() => this.#handle.datasync());
  }

  async sync(): Promise<void> {
    await this.#handle.datasync();
    this.#refuseRemoved();
  }

  close(): Promise<void> {
    return this.#handle.close();
  }

  /**
   * Throws when the file was removed meanwhile: what is synced then is gone at the next start. Waits for no disk, the file is open. Not by `fstat`:
   * since Linux 6.13 a file whose times were read gets new ones with its next write, and on ext4 without a journal each sync then writes the inode too.
   */
  #refuseRemoved(): void {
    if (readlinkSync(`/proc/self/fd/${this.#handle.fd}`).endsWith(' (deleted)'))
      throw new Error(`${this.#path} was removed while the daemon runs`);
  }
}

/** Without the promises of `FileHandle`: they take longer than all else of a small write (bench `lifecycle`). */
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

async function writeNow(descriptor: number, bytes: Uint8Array, offset: number): Promise<void> {
  for (let at = 0; at < bytes.length; ) at += writeSync(descriptor, bytes, at, bytes.length - at, offset + at);
}

async function translate<T>(operation: () => Promise<T>): Promise<T> {
  try {
    return await operation();
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : undefined;
    throw code === 'ENOSPC' || code === 'EDQUOT' ? new DiskFull(error) : error;
  }
}
