// The entry module of the threads for calls that enter a namespace or can block. Every operation is synchronous, so no other code
// runs while the thread is in a foreign namespace.
import { closeSync, openSync } from 'node:fs';
import { serveRequests } from '../helper-supervisor.ts';
import { ifExists } from '../processes.ts';
import { readGenerationsSync } from './btrfs.ts';
import { readAttributeSync } from './files.ts';
import { asSystemCallError, call, tryCall } from './native.ts';

const CLONE_NEWNET = 0x40000000;

const operations = {
  socket: (namespace: string, family: number, type: number, protocol: number) =>
    inNetwork(namespace, () => call('socket', family, type, protocol)),
  open: (namespace: string, paths: readonly string[]) => inNetwork(namespace, () => openAll(paths)),
  readAttribute: readAttributeSync,
  readGenerations: readGenerationsSync,
};

export type Operations = typeof operations;

export interface ThreadRequest {
  readonly operation: keyof Operations;
  readonly args: readonly unknown[];
}

export type ThreadResponse = { readonly result: unknown } | { readonly syscall: string; readonly errno: number };

/** A socket or a file stays in the namespace in which it was opened. */
function inNetwork<Result>(namespace: string, work: () => Result): Result {
  using files = new DisposableStack();
  const home = files.adopt(openSync('/proc/thread-self/ns/net', 'r'), closeSync);
  const target = files.adopt(openSync(namespace, 'r'), closeSync);
  call('setns', target, CLONE_NEWNET);
  try {
    return work();
  } finally {
    // A thread that stayed would keep the namespace and its links alive. The exit ends only this thread.
    if (tryCall('setns', home, CLONE_NEWNET) < 0) process.exit(1);
  }
}

function openAll(paths: readonly string[]): ReadonlyArray<number | undefined> {
  const opened: Array<number | undefined> = [];
  try {
    for (const path of paths) opened.push(ifExists(() => openSync(path, 'r')));
    return opened;
  } catch (error) {
    for (const fd of opened) if (fd !== undefined) closeSync(fd);
    throw error;
  }
}

serveRequests<ThreadRequest, ThreadResponse>(async ({ operation, args }) => {
  try {
    return { result: Reflect.apply(operations[operation], undefined, args) };
  } catch (error) {
    const { syscall, errno } = asSystemCallError(error);
    return { syscall, errno };
  }
});
