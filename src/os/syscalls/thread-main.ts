// The entry module of the threads for calls that enter a namespace or can block. Every operation is synchronous, so no other code
// runs while the thread is in a foreign namespace.
import { closeSync, openSync } from 'node:fs';
import { serveRequests } from '../helper-supervisor.ts';
import { ifExists } from '../processes.ts';
import { findInodeFlagsSync, readGenerationsSync, sampleExtentsSync } from './btrfs.ts';
import { findNextExtentSync, readAttributeSync } from './files.ts';
import { asSystemCallError, call } from './native.ts';
import { applyRequests, assignNamespaceIds, linksNotUp } from './netlink-operations.ts';
import { inNetwork, openScratchNamespace } from './network-namespaces.ts';
import { recordTable, replayTable } from './nftables.ts';

const operations = {
  socket: (namespace: string, family: number, type: number, protocol: number) =>
    inNetwork(namespace, () => call('socket', family, type, protocol)),
  open: (namespace: string, paths: readonly string[]) => inNetwork(namespace, () => openAll(paths)),
  applyRequests,
  linksNotUp,
  assignNamespaceIds,
  openScratchNamespace,
  recordTable,
  replayTable,
  readAttribute: readAttributeSync,
  findNextExtent: findNextExtentSync,
  readGenerations: readGenerationsSync,
  sampleExtents: sampleExtentsSync,
  findInodeFlags: findInodeFlagsSync,
};

export type Operations = typeof operations;

export interface ThreadRequest {
  readonly operation: keyof Operations;
  readonly args: readonly unknown[];
}

export type ThreadResponse = { readonly result: unknown } | { readonly syscall: string; readonly errno: number };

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
