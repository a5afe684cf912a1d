import { constants } from 'node:fs';
import { join } from 'node:path';
import { assert } from '../base/index.ts';
import { HelperSupervisor, startHelperThread } from '../os/index.ts';
import { type Disk, type DiskFile, DiskFullError, type OpenFileOptions } from './disk.ts';
import { type DiskCall, type DiskResult, MAX_ZERO_BYTES, performDiskCall } from './disk-calls.ts';

/** A write of up to this many bytes takes barely longer than its sync. */
const MAX_BLOCKING_WRITE_BYTES = 64 * 1024;

/**
 * An idle thread stops after these times, in milliseconds, because it takes 7 MB. Opening the log is often its only work for
 * hours. A thread that was needed again stays longer, because a commit can wait for its start, which takes about 30 ms.
 */
const FIRST_IDLE_TIMEOUT_MS = 1_000;
const LATER_IDLE_TIMEOUT_MS = 600_000;

/** Performs calls one at a time, in order. A call starts the thread if needed, and an idle thread does not keep the process alive. */
class DiskThread {
  readonly #helper = new HelperSupervisor<DiskCall, DiskResult>('wal-disk', () =>
    // The calling thread also uses the descriptors, so they should stay open if this thread dies. Node.js honors
    // `trackUnmanagedFds: false` only if the calling thread does not track descriptors either.
    startHelperThread('wal-disk', {
      env: {},
      trackUnmanagedFds: false,
      resourceLimits: { maxYoungGenerationSizeMb: 1 },
    }),
  );
  readonly #stopsWhenIdle: boolean;
  #pendingCalls = 0;
  #openFiles = 0;
  #idleTimeoutMs = FIRST_IDLE_TIMEOUT_MS;
  #idleTimer: NodeJS.Timeout | undefined;

  /** @param stopsWhenIdle Whether the thread may stop while it has no calls and no open files. */
  constructor({ stopsWhenIdle }: { readonly stopsWhenIdle: boolean }) {
    this.#stopsWhenIdle = stopsWhenIdle;
  }

  /** The kind of the call determines the type of the result. */
  async call<Value = void>(call: DiskCall): Promise<Value> {
    clearTimeout(this.#idleTimer);
    this.#pendingCalls++;
    try {
      const value = unwrap(await this.#helper.call(call));
      if (call.kind === 'open') this.#openFiles++;
      if (call.kind === 'close') this.#openFiles--;
      return value as Value;
    } finally {
      this.#pendingCalls--;
      if (this.#stopsWhenIdle && this.#pendingCalls === 0 && this.#openFiles === 0)
        this.#idleTimer = setTimeout(() => this.#stop(), this.#idleTimeoutMs).unref();
    }
  }

  #stop(): void {
    this.#idleTimeoutMs = LATER_IDLE_TIMEOUT_MS;
    void this.#helper.close();
  }
}

/**
 * Appends to the log have their own thread, so that they do not wait for a snapshot or for the preallocation of a segment.
 * It starts only for the first append that may not block. A single node rarely has one.
 */
const appendThread = new DiskThread({ stopsWhenIdle: false });
const generalThread = new DiskThread({ stopsWhenIdle: true });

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
 *   round trip to another thread adds a tenth to their duration. Their file is then opened synchronously too.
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
  const isOwnDescriptor = isSynced && mayBlock();
  const call = { kind: 'open', path, flags } as const;
  const fd = isOwnDescriptor ? (unwrap(performDiskCall(call)) as number) : await thread.call<number>(call);
  return new NodeFile({ fd, isOwnDescriptor, path, thread, isSynced, mayBlock });
}

interface OpenFile {
  readonly fd: number;
  /**
   * Whether the current thread opened the file, and not `thread`. The same thread must close it, because a worker thread
   * closes the descriptors that it has opened when it ends, even if their numbers have been reused.
   */
  readonly isOwnDescriptor: boolean;
  readonly path: string;
  /** All asynchronous calls for one file use the same thread, so they complete in order. */
  readonly thread: DiskThread;
  readonly isSynced: boolean;
  readonly mayBlock: () => boolean;
}

class NodeFile implements DiskFile {
  readonly #file: OpenFile;
  #lastCall: Promise<unknown> | undefined;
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
    return await this.#call({ kind: 'size', fd: this.#fd });
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const bytes = await this.#call<Uint8Array>({ kind: 'read', fd: this.#fd, offset, length });
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  async write(offset: number, bytes: Uint8Array): Promise<void> {
    const { path, isSynced, mayBlock } = this.#file;
    const call = { kind: 'write', fd: this.#fd, path, offset, bytes, isSynced } as const;
    if (isSynced && bytes.length <= MAX_BLOCKING_WRITE_BYTES && mayBlock()) unwrap(performDiskCall(call));
    // A message would copy the whole buffer behind a view.
    else await this.#call(bytes.length === bytes.buffer.byteLength ? call : { ...call, bytes: new Uint8Array(bytes) });
  }

  async truncate(sizeBytes: number): Promise<void> {
    await this.#call({ kind: 'truncate', fd: this.#fd, sizeBytes });
  }

  async preallocate(sizeBytes: number): Promise<void> {
    for (let at = await this.size(); at < sizeBytes; at += MAX_ZERO_BYTES) {
      const length = Math.min(MAX_ZERO_BYTES, sizeBytes - at);
      await this.#call({ kind: 'write-zeros', fd: this.#fd, offset: at, length });
    }
    await this.sync();
  }

  async sync(): Promise<void> {
    await this.#call({ kind: 'sync', fd: this.#fd, path: this.#file.path });
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const call = { kind: 'close', fd: this.#file.fd } as const;
    if (!this.#file.isOwnDescriptor) return await this.#call(call);
    // The caller of the last call receives its error.
    await Promise.allSettled([this.#lastCall]);
    unwrap(performDiskCall(call));
  }

  #call<Value = void>(call: DiskCall): Promise<Value> {
    const result = this.#file.thread.call<Value>(call);
    this.#lastCall = result;
    return result;
  }
}
