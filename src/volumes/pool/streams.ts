/** Runs `btrfs send` and `btrfs receive`. A stream is as untrusted as the node that it comes from. See docs/design/standby.md. */
import { lstat, mkdir, mkdtemp, readdir, rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { Semaphore } from '../../base/index.ts';
import {
  describeExit,
  type JailMount,
  jailCommand,
  streamProgram,
  TOOL_ENVIRONMENT,
  undefinedIfNotFound,
} from '../../os/index.ts';
import { disposeOf } from '../copies/deletion.ts';
import { failed } from '../errors.ts';
import { measure } from '../host/rsync.ts';
import { resultOf } from '../streams.ts';
import { deleteSubvolume, isSubvolume, nestedDeletion, quoteFileName, runTool } from './btrfs.ts';
import { MAX_PATH_BYTES, SendStreamRewriter } from './send-stream.ts';

/**
 * Runs a stream at a low CPU and I/O priority, so that the node's tasks come first. It avoids the idle class, which
 * could starve a program that holds a lock of the file system.
 */
const LOW_PRIORITY = ['-n', '10', 'ionice', '--class', 'best-effort', '--classdata', '7'];
/** The pool's mount point as the jail sees it, and its only writable directory. */
const JAIL_POOL = '/pool';
const WRITABLE = 'new';
/** Makes the root of a jail read-only. It is a tmpfs, through which a stream could otherwise fill the node's memory. */
const READ_ONLY_ROOT = ['/bin/sh', '-c', 'mount -n -o remount,bind,ro / && exec "$@"', 'sh'];

/**
 * The kernel describes a new hole in an incremental stream by producing all of its zeros, which takes about half an hour
 * for a terabyte. A full stream skips holes. An incremental one is therefore aborted once its zeros have taken longer
 * than a full one would, assuming that zeros are this many times as fast as data that crosses the network.
 */
const HOLE_SPEEDUP = 10;
/** Smaller holes take only a few seconds, so the snapshot is not even measured for them. */
const HARMLESS_HOLE_BYTES = 1024 ** 3;

/**
 * Streams a snapshot, or its differences from a parent.
 *
 * @throws {RucheError} `volume-operation-failed`, which names the file if the cause is a path that is too long. An
 *   incremental stream also fails if its holes make a full one faster.
 */
export async function* sendSnapshot(
  path: string,
  parentPath: string | undefined,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const command = ['btrfs', '-q', 'send', ...(parentPath === undefined ? [] : ['-p', parentPath]), path];
  const output = streamProgram(['nice', [...LOW_PRIORITY, ...command]], { env: TOOL_ENVIRONMENT, signal });
  const rewriter = new SendStreamRewriter({ isIncremental: parentPath !== undefined });
  let sizeBytes: number | undefined;
  try {
    for (;;) {
      const next = await output.next();
      if (next.done) {
        if (next.value.code === 0) return;
        if (next.value.stderr.includes('File name too long')) throw await explainLongPath(path, signal);
        throw failed(`sending the snapshot failed: ${describeExit(next.value)}`);
      }
      const bytes = rewriter.push(next.value);
      if (rewriter.hasLongPath) throw await explainLongPath(path, signal);
      if (rewriter.holeBytes > HARMLESS_HOLE_BYTES) {
        sizeBytes ??= await measure(path, signal);
        if (rewriter.holeBytes > sizeBytes * HOLE_SPEEDUP)
          throw failed('the changes have large holes, so a full copy is faster');
      }
      if (bytes.length > 0) yield bytes;
    }
  } finally {
    await output.return({ code: 0, stderr: '' });
  }
}

/** Returns the error for a snapshot whose stream has a path that is too long. It names the start of that path. */
async function explainLongPath(snapshot: string, signal: AbortSignal): Promise<Error> {
  const mounts = [{ kind: 'bind', source: snapshot, target: JAIL_POOL, readOnly: true } as const];
  const pattern = `${JAIL_POOL}/${'?'.repeat(MAX_PATH_BYTES)}?*`;
  const search = ['find', join(JAIL_POOL, 'data'), '-path', pattern, '-printf', '%P', '-quit'];
  const path = await runTool(...jailCommand({ mounts }, search), signal);
  // Only the parent may have the path. The full stream that follows this failure then works.
  if (path === '') return failed('the previous snapshot has a path that is too long');
  return failed(`shorten or delete the path ${quoteFileName(path)}, which has more than ${MAX_PATH_BYTES} bytes`);
}

interface IncomingStream {
  /** The name that the subvolume in the stream must have. */
  readonly name: string;
  readonly parentPath: string | undefined;
  readonly input: AsyncIterable<Uint8Array>;
}

/** The last snapshot of some streams. It exists until it is disposed of. */
export interface ReceivedChain extends Disposable {
  readonly subvolume: string;
}

/** Gives each stream a new directory in the pool, and a jail in which it can write to nothing else. */
export class Inbox {
  readonly #mountPoint: string;
  readonly #root: string;
  readonly #inUse = new Set<string>();
  /** Keeps a sweep from deleting a directory that is being created. */
  readonly #lock = new Semaphore(1);

  constructor(mountPoint: string, root: string) {
    this.#mountPoint = mountPoint;
    this.#root = root;
  }

  /**
   * Receives a stream, and passes the path of its subvolume to `keep`, which must take a snapshot of it. That snapshot inherits the
   * identity by which later streams refer to their parent. Everything else is deleted.
   *
   * @throws {RucheError} `volume-operation-failed` if the stream is invalid or incomplete.
   */
  async receive(
    stream: IncomingStream,
    signal: AbortSignal,
    keep: (subvolume: string) => Promise<void>,
  ): Promise<void> {
    const directory = await this.#createDirectory();
    try {
      const subvolume = await this.#unpack(directory, stream, signal);
      await keep(subvolume);
      // No process of the jail is left, and `#unpack` has checked what the directory contains.
      await disposeOf('incomplete', () => deleteSubvolume(subvolume));
      await rm(directory, { recursive: true });
    } finally {
      // After a failure, the pool's next sweep deletes the directory.
      this.#inUse.delete(directory);
    }
  }

  /**
   * Receives a full stream, and the incremental ones that follow it, in one jail. Each builds on an earlier one, so that
   * jail has nothing else. The pool's next sweep after the disposal deletes them.
   *
   * @param names The names that their subvolumes must have, in order.
   * @throws {RucheError} `volume-operation-failed` if a stream is invalid.
   */
  async receiveChain(
    names: readonly string[],
    input: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<ReceivedChain> {
    const directory = await this.#createDirectory();
    using held = new DisposableStack();
    held.defer(() => void this.#inUse.delete(directory));
    const destination = join(directory, WRITABLE);
    // The program opens a parent at the path that it has in the pool, so the jail has the destination at that path.
    const pathInPool = relative(this.#mountPoint, destination);
    await mkdir(destination);
    await mkdir(join(directory, pathInPool), { recursive: true });
    const target = join(JAIL_POOL, pathInPool);
    const mounts: JailMount[] = [
      { kind: 'bind', source: directory, target: JAIL_POOL, readOnly: true },
      { kind: 'bind', source: destination, target, readOnly: false },
    ];
    await receiveInJail(mounts, ['btrfs', '-q', 'receive', '-m', JAIL_POOL, target], input, signal);
    const subvolume = await requireSubvolumes(destination, names);
    const hold = held.move();
    return { subvolume, [Symbol.dispose]: () => hold.dispose() };
  }

  async #createDirectory(): Promise<string> {
    // First delete what a crash has left. `btrfs receive` could mistake a leftover for the parent, because both have
    // the same UUID.
    await this.sweep();
    return await this.#lock.run(async () => {
      await mkdir(this.#root, { recursive: true, mode: 0o700 });
      const created = await mkdtemp(`${this.#root}/`);
      this.#inUse.add(created);
      return created;
    });
  }

  /** Deletes what chains and failed streams have left. That runs in a jail too, because a killed receiver can still be changing its files. */
  sweep(): Promise<void> {
    return this.#lock.run(async () => {
      const names = (await readdir(this.#root).catch(undefinedIfNotFound)) ?? [];
      const unused = names.map((name) => join(this.#root, name)).filter((path) => !this.#inUse.has(path));
      for (const directory of unused) {
        const mounts = [{ kind: 'bind', source: directory, target: JAIL_POOL, readOnly: false } as const];
        // A stream that has just ended may have deleted its directory since the listing.
        if ((await lstat(directory).catch(undefinedIfNotFound)) === undefined) continue;
        for (const args of [...nestedDeletion(JAIL_POOL), [JAIL_POOL, '-mindepth', '1', '-delete']])
          await runTool(...inJail(mounts, ['find', ...args]));
        await rm(directory, { recursive: true });
      }
    });
  }

  async #unpack(directory: string, { name, parentPath, input }: IncomingStream, signal: AbortSignal): Promise<string> {
    const [destination, target] = [join(directory, WRITABLE), join(JAIL_POOL, WRITABLE)];
    await mkdir(destination);
    // The program looks up the UUIDs in a stream in the whole pool, and opens the paths that it finds below `JAIL_POOL`. Only the
    // parent is there, and the stream cannot put anything at another such path.
    const mounts: JailMount[] = [
      { kind: 'bind', source: directory, target: JAIL_POOL, readOnly: true },
      { kind: 'bind', source: destination, target, readOnly: false },
    ];
    if (parentPath !== undefined) {
      const pathInPool = relative(this.#mountPoint, parentPath);
      await mkdir(join(directory, pathInPool), { recursive: true });
      mounts.push({ kind: 'bind', source: parentPath, target: join(JAIL_POOL, pathInPool), readOnly: true });
    }
    const command = ['nice', ...LOW_PRIORITY, 'btrfs', '-q', 'receive', '-e', '-m', JAIL_POOL, target];
    await receiveInJail(mounts, command, input, signal);
    return await requireSubvolumes(destination, [name]);
  }
}

async function receiveInJail(
  mounts: readonly JailMount[],
  command: readonly string[],
  input: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<void> {
  const jailed = inJail(mounts, [...READ_ONLY_ROOT, ...command]);
  const status = await resultOf(streamProgram(jailed, { env: TOOL_ENVIRONMENT, input, signal }));
  if (status.code !== 0) throw failed(`receiving the snapshot failed: ${describeExit(status)}`);
}

/** Checks that a directory has exactly these names, and returns the path of the last one, which must be a subvolume. */
async function requireSubvolumes(destination: string, names: readonly string[]): Promise<string> {
  const found = new Set(await readdir(destination));
  const last = names.at(-1);
  const isExact = last !== undefined && found.size === names.length && names.every((name) => found.has(name));
  if (!isExact || !(await isSubvolume(join(destination, last))))
    throw failed('the stream does not contain exactly the announced snapshot');
  return join(destination, last);
}

/**
 * Returns the command line that runs a btrfs command in a jail. It keeps CAP_SYS_ADMIN, which btrfs requires to look up
 * and to delete subvolumes.
 */
function inJail(mounts: readonly JailMount[], command: readonly string[]) {
  return jailCommand({ mounts, extraCapabilities: ['sys_admin'] }, command);
}
