// Entry module of the file worker thread. See `FileWorker` for its purpose.
//
// Short calls are synchronous, which costs a tenth of a promise-based call. Syncs and large removals are asynchronous, so that requests
// do not wait for each other's disk I/O and the file system can commit many of them together.
import * as fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { messageOf } from '../../../base/index.ts';
import { serveRequests } from '../../../os/index.ts';
import type { FileFailure, FileStep } from './file-worker.ts';

/** Syncs that have not begun, by directory: who asks now is served by them. */
const awaited = new Map<string, Promise<void>>();
let lastSync: Promise<void> = Promise.resolve();

const codeOf = (cause: unknown) => (cause instanceof Error && 'code' in cause ? String(cause.code) : undefined);

async function syncAndClose(descriptor: number): Promise<void> {
  try {
    await new Promise<void>((resolve, reject) =>
      fs.fsync(descriptor, (error) => (error === null ? resolve() : reject(error))),
    );
  } finally {
    fs.closeSync(descriptor);
  }
}

function syncTogether(path: string): Promise<void> {
  const waiting = awaited.get(path);
  if (waiting !== undefined) return waiting;
  const begin = async () => {
    awaited.delete(path);
    await syncAndClose(fs.openSync(path, 'r'));
  };
  const sync = lastSync.then(begin, begin);
  lastSync = sync;
  awaited.set(path, sync);
  return sync;
}

async function replace({ path, text, syncsName }: FileStep & { readonly kind: 'replace' }): Promise<void> {
  const draft = join(dirname(path), `.${basename(path)}.new`);
  const file = fs.openSync(draft, 'w', 0o600);
  try {
    fs.writeFileSync(file, text);
  } catch (cause) {
    fs.closeSync(file);
    throw cause;
  }
  await syncAndClose(file);
  fs.renameSync(draft, path);
  if (syncsName) await syncAndClose(fs.openSync(dirname(path), 'r'));
}

function put({ path, content, mode, uid, gid, modifiedAt }: FileStep & { readonly kind: 'put' }): void {
  const place = Buffer.from(path, 'latin1');
  if (fs.lstatSync(place, { throwIfNoEntry: false }) !== undefined) fs.unlinkSync(place);
  const { O_WRONLY, O_CREAT, O_EXCL, O_NOFOLLOW } = fs.constants;
  const file = fs.openSync(place, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW, 0o600);
  try {
    fs.writeFileSync(file, content);
    fs.fchownSync(file, uid, gid);
    // After the owner, whose change takes the right to act as them away.
    fs.fchmodSync(file, mode);
    fs.futimesSync(file, modifiedAt, modifiedAt);
  } finally {
    fs.closeSync(file);
  }
}

function renameIfThere(path: string, to: string): void {
  try {
    fs.renameSync(path, to);
  } catch (cause) {
    if (codeOf(cause) !== 'ENOENT') throw cause;
  }
}

/** What a container wrote may be large; around it are two dozen small files, faster at once. */
async function removeDirectory(path: string): Promise<void> {
  const options = { recursive: true, force: true, maxRetries: 3 };
  const upper = join(path, 'upper');
  try {
    if (fs.readdirSync(upper).length > 0) await fs.promises.rm(upper, options);
  } catch (cause) {
    if (codeOf(cause) !== 'ENOENT') throw cause;
  }
  fs.rmSync(path, options);
}

async function perform(step: FileStep): Promise<void> {
  switch (step.kind) {
    case 'directory':
      return fs.mkdirSync(step.path, { mode: step.mode });
    case 'link':
      return fs.symlinkSync(step.target, step.path);
    case 'file':
      return fs.writeFileSync(step.path, step.text, { mode: step.mode });
    case 'replace':
      return replace(step);
    case 'put':
      return put(step);
    case 'rename':
      return renameIfThere(step.path, step.to);
    case 'remove-file':
      return fs.rmSync(step.path, { force: true });
    case 'remove-directory':
      return removeDirectory(step.path);
    case 'sync':
      return syncTogether(step.path);
  }
}

serveRequests(async (steps: readonly FileStep[]): Promise<FileFailure | undefined> => {
  for (const step of steps) {
    try {
      await perform(step);
    } catch (cause) {
      // Errors from writes to a descriptor carry no path.
      const path = cause instanceof Error && 'path' in cause ? String(cause.path) : step.path;
      return { message: messageOf(cause), code: codeOf(cause), path };
    }
  }
  return undefined;
});
