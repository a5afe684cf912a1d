// Entry module of the file worker thread. See `FileWorker` for its purpose.
//
// Short calls are synchronous, which costs a tenth of a promise-based call. Syncs and large removals are asynchronous,
// so that requests do not wait for each other's disk I/O and the file system can commit many of them together.
import * as fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { messageOf } from '../../../base/index.ts';
import { removeTree, serveRequests } from '../../../os/index.ts';
import type { FileFailure, FileStep } from './file-worker.ts';
import { tryRemoveSmallTree } from './remove-tree.ts';

/** Syncs that are queued but not started, by directory. A new request for the same directory shares the queued sync. */
const queuedSyncs = new Map<string, Promise<void>>();
let lastSync: Promise<void> = Promise.resolve();

const errorCode = (cause: unknown) => (cause instanceof Error && 'code' in cause ? String(cause.code) : undefined);

async function syncAndClose(descriptor: number): Promise<void> {
  try {
    await new Promise<void>((resolve, reject) =>
      fs.fsync(descriptor, (error) => (error === null ? resolve() : reject(error))),
    );
  } finally {
    fs.closeSync(descriptor);
  }
}

function batchedSync(path: string): Promise<void> {
  const queued = queuedSyncs.get(path);
  if (queued !== undefined) return queued;
  const start = async () => {
    queuedSyncs.delete(path);
    await syncAndClose(fs.openSync(path, 'r'));
  };
  const sync = lastSync.then(start, start);
  lastSync = sync;
  queuedSyncs.set(path, sync);
  return sync;
}

async function replace({ path, text, syncDirectory }: FileStep & { readonly kind: 'replace' }): Promise<void> {
  const tempPath = join(dirname(path), `.${basename(path)}.new`);
  const file = fs.openSync(tempPath, 'w', 0o600);
  try {
    fs.writeFileSync(file, text);
  } catch (cause) {
    fs.closeSync(file);
    throw cause;
  }
  await syncAndClose(file);
  fs.renameSync(tempPath, path);
  if (syncDirectory) await syncAndClose(fs.openSync(dirname(path), 'r'));
}

function makeDirectory({ path, mode, owner }: FileStep & { readonly kind: 'directory' }): void {
  fs.mkdirSync(path, { mode });
  if (owner === undefined) return;
  fs.chownSync(path, owner.uid, owner.gid);
  fs.chmodSync(path, mode);
}

function renameIfExists(path: string, to: string): void {
  try {
    fs.renameSync(path, to);
  } catch (cause) {
    if (errorCode(cause) !== 'ENOENT') throw cause;
  }
}

async function perform(step: FileStep): Promise<void> {
  switch (step.kind) {
    case 'directory':
      return makeDirectory(step);
    case 'link':
      return fs.symlinkSync(step.target, step.path);
    case 'file':
      return fs.writeFileSync(step.path, step.text, { mode: step.mode });
    case 'replace':
      return replace(step);
    case 'rename':
      return renameIfExists(step.path, step.to);
    case 'remove-file':
      return fs.rmSync(step.path, { force: true });
    case 'remove-directory':
      return tryRemoveSmallTree(step.path) ? undefined : removeTree(step.path);
    case 'sync':
      return batchedSync(step.path);
  }
}

serveRequests(async (steps: readonly FileStep[]): Promise<FileFailure | undefined> => {
  for (const step of steps) {
    try {
      await perform(step);
    } catch (cause) {
      // Errors from writes to a descriptor carry no path.
      const path = cause instanceof Error && 'path' in cause ? String(cause.path) : step.path;
      return { message: messageOf(cause), code: errorCode(cause), path };
    }
  }
  return undefined;
});
