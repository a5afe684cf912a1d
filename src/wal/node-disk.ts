import { constants } from 'node:fs';
import { join } from 'node:path';
import { assert } from '../base/index.ts';
import { HelperSupervisor, startHelperThread } from '../os/index.ts';
import { type Disk, type DiskFile, DiskFullError, type OpenFileOptions } from './disk.ts';
import { type DiskCall, type DiskResult, performDiskCall } from './disk-calls.ts';

/** Zeros are written in small chunks, because the kernel processes a whole cached chunk for every later small write. */
const ZERO_CHUNK = Buffer.alloc(64 * 1024);

/** A write of up to this many bytes takes barely longer than its sync. */
const MAX_BLOCKING_WRITE_BYTES = 64 * 1024;

/** Performs calls one at a time, in order. The first call starts the thread, and an idle thread does not keep the process alive. */
class DiskThread {
  readonly #helper = new HelperSupervisor<DiskCall, DiskResult>('wal-disk', () =>
    // The calling thread also uses the descriptors, so they must stay open if this thread dies.
    startHelperThread('wal-disk', {
      env: {},
      trackUnmanagedFds: false,
      resourceLimits: { maxYoungGenerationSizeMb: 1 },
    }),
  );

  /** The kind of the call determines the type of the result. */
  async call<Value = void>(call: DiskCall): Promise<Value> {
    return unwrap(await this.#helper.call(call)) as Value;
  }
}

/** Appends to the log have their own thread, so that they do not wait for a snapshot or for the preallocation of a segment. */
const appendThread = new DiskThread();
const generalThread = new DiskThread();

function unwrap(result: DiskResult): unknown {
  if ('value' in result) return result.value;
  const { message, code } = result.error;
  const error = Object.assign(new Error(message), { code });
  throw code === 'ENOSPC' || code === 'EDQUOT' ? new DiskFullError(error) : error;
}

/**
 * Opens a local directory as a `Disk`. Files are created with mode 0600.
 *
 * The disk does not use the thread pool of Node.js. All threads of a process share that pool, so image layers, container logs or one
 * blocked file system could delay every commit.
 *
 * @param mayBlock Reports whether the current thread may block. If so, small synced writes are synchronous, because a
 *   round trip to another thread adds a tenth to their duration.
 */
export async function openNodeDisk(directory: string, mayBlock: () => boolean = () => false): Promise<Disk> {
  await generalThread.call({ kind: 'make-directory', path: directory });
  return {
    open: (name, options) => openFile(join(directory, name), options, mayBlock),
    list: () => generalThread.call({ kind: 'list', path: directory }),
    rename: (from, to) => generalThread.call({ kind: 'rename', path: join(directory, from), to: join(directory, to) }),
    remove: (name) => generalThread.call({ kind: 'remove', path: join(directory, name) }),
    syncDirectory: () => generalThread.call({ kind: 'sync-directory', path: directory }),
  };
}

async function openFile(
  path: string,
  { create, syncWrites }: OpenFileOptions,
  mayBlock: () => boolean,
): Promise<DiskFile> {
  const isSynced = syncWrites !== undefined;
  // With O_DSYNC, the kernel performs the equivalent of fdatasync before a write returns. This takes one round trip
  // instead of two.
  const flags = constants.O_RDWR | (create ? constants.O_CREAT : 0) | (isSynced ? constants.O_DSYNC : 0);
  const thread = isSynced ? appendThread : generalThread;
  return new NodeFile({ fd: await thread.call({ kind: 'open', path, flags }), path, thread, isSynced, mayBlock });
}

interface OpenFile {
  readonly fd: number;
  readonly path: string;
  /** All calls for one file use the same thread, so `close` follows the calls that are still pending. */
  readonly thread: DiskThread;
  readonly isSynced: boolean;
  readonly mayBlock: () => boolean;
}

class NodeFile implements DiskFile {
  readonly #file: OpenFile;
  #closing: Promise<void> | undefined;

  constructor(file: OpenFile) {
    this.#file = file;
  }

  /** The number of a closed descriptor may already refer to another file. */
  get #fd(): number {
    assert(this.#closing === undefined, 'the file must be open', { path: this.#file.path });
    return this.#file.fd;
  }

  async size(): Promise<number> {
    return await this.#file.thread.call({ kind: 'size', fd: this.#fd });
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const bytes = await this.#file.thread.call<Uint8Array>({ kind: 'read', fd: this.#fd, offset, length });
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  async write(offset: number, bytes: Uint8Array): Promise<void> {
    const { path, thread, isSynced, mayBlock } = this.#file;
    const call = { kind: 'write', fd: this.#fd, path, offset, bytes, isSynced } as const;
    if (isSynced && bytes.length <= MAX_BLOCKING_WRITE_BYTES && mayBlock()) unwrap(performDiskCall(call));
    // A message would copy the whole buffer behind a view.
    else await thread.call(bytes.length === bytes.buffer.byteLength ? call : { ...call, bytes: new Uint8Array(bytes) });
  }

  async truncate(sizeBytes: number): Promise<void> {
    await this.#file.thread.call({ kind: 'truncate', fd: this.#fd, sizeBytes });
  }

  async preallocate(sizeBytes: number): Promise<void> {
    for (let at = await this.size(); at < sizeBytes; at += ZERO_CHUNK.length) {
      await this.write(at, ZERO_CHUNK.subarray(0, Math.min(ZERO_CHUNK.length, sizeBytes - at)));
    }
    await this.sync();
  }

  async sync(): Promise<void> {
    await this.#file.thread.call({ kind: 'sync', fd: this.#fd, path: this.#file.path });
  }

  close(): Promise<void> {
    this.#closing ??= this.#file.thread.call({ kind: 'close', fd: this.#file.fd });
    return this.#closing;
  }
}
