import { startHelperThread } from '../helper-programs.ts';
import { HelperSupervisor } from '../helper-supervisor.ts';
import type { Generations, InodeFlags, TreeKey, TreePage } from './btrfs.ts';
import { SystemCallError } from './native.ts';
import type { Operations, ThreadRequest, ThreadResponse } from './thread-main.ts';

/**
 * How long each thread stays without a call. A slow disk or a busy network stack must not delay probes, so each purpose
 * has a thread of its own. A thread takes 7 MB, and 30 ms of CPU time to start.
 */
const IDLE_MS = {
  // This is longer than the usual intervals of probes.
  namespaces: 15_000,
  disk: 15_000,
  // A new task would have to wait for the start of this thread.
  netlink: 600_000,
} as const;

type Purpose = keyof typeof IDLE_MS;

const threads: { [purpose in Purpose]?: HelperSupervisor<ThreadRequest, ThreadResponse> } = {};

function startThread() {
  // A worker would otherwise close the files that it has opened when it ends.
  const options = { env: {}, trackUnmanagedFds: false, resourceLimits: { maxYoungGenerationSizeMb: 1 } };
  return startHelperThread('system-calls', options);
}

/** Runs one of the operations of thread-main.ts. All threads share their descriptors. */
export async function callOnThread<Name extends keyof Operations>(
  purpose: Purpose,
  operation: Name,
  ...args: Parameters<Operations[Name]>
): Promise<ReturnType<Operations[Name]>> {
  threads[purpose] ??= new HelperSupervisor('system-calls', startThread, IDLE_MS[purpose]);
  const response = await threads[purpose].call({ operation, args });
  if ('errno' in response) throw new SystemCallError(response.syscall, response.errno);
  return response.result as ReturnType<Operations[Name]>;
}

/** Makes later calls use a new thread. The present one exits when its system call returns, and its pending calls then fail. */
export function abandonThread(purpose: Purpose): void {
  void threads[purpose]?.close();
}

/**
 * Opens files below /proc/sys/net or /proc/thread-self/net for reading, as a network namespace sees them.
 *
 * @param namespace The path of the namespace.
 * @returns A descriptor for each path, or `undefined` if that file does not exist. The caller closes them.
 */
export function openInNetwork(namespace: string, paths: readonly string[]): Promise<ReadonlyArray<number | undefined>> {
  return callOnThread('namespaces', 'open', namespace, paths);
}

/** Returns an extended attribute of an open file as Latin-1 text, if the file has it. */
export function readAttribute(fd: number, name: string): Promise<string | undefined> {
  return callOnThread('disk', 'readAttribute', fd, name);
}

/** Returns the start of the first extent of an open file that ends after `offset`, or `undefined` if only a hole follows. */
export function findNextExtent(fd: number, offset: number): Promise<number | undefined> {
  return callOnThread('disk', 'findNextExtent', fd, offset);
}

/** Returns the generations of a btrfs subvolume, as of the last commit. */
export function readGenerations(subvolume: string): Promise<Generations> {
  return callOnThread('disk', 'readGenerations', subvolume);
}

/** Yields the multiples of `intervalBytes` that are addresses of a btrfs subvolume's data. Some can appear repeatedly. */
export function sampleExtents(subvolume: string, intervalBytes: number, signal: AbortSignal): AsyncGenerator<number> {
  return readPages((from) => callOnThread('disk', 'sampleExtents', subvolume, from, intervalBytes), signal);
}

/**
 * Yields the files of a btrfs subvolume that have any of the flags in `mask`.
 *
 * @param minGeneration Files that have not changed since before this transaction may be skipped, which is much faster.
 */
export function findInodeFlags(
  subvolume: string,
  mask: number,
  minGeneration: bigint,
  signal: AbortSignal,
): AsyncGenerator<InodeFlags> {
  return readPages((from) => callOnThread('disk', 'findInodeFlags', subvolume, from, mask, minGeneration), signal);
}

/** Each page is a call of its own, so that a large subvolume does not keep other calls from the thread. */
async function* readPages<Result>(
  read: (from: TreeKey) => Promise<TreePage<Result>>,
  signal: AbortSignal,
): AsyncGenerator<Result> {
  let from: TreeKey | undefined = { inode: 0n, type: 0, offset: 0n };
  while (from !== undefined) {
    signal.throwIfAborted();
    const page: TreePage<Result> = await read(from);
    yield* page.results;
    from = page.next;
  }
}
