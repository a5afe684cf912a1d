import { constants } from 'node:fs';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { setTimeout as rest } from 'node:timers/promises';
import { nameOf } from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import { DEFAULT_TIMEOUT_MS } from '../host/command.ts';

/** The process that we wait for needs some tens of microseconds. */
const REST_MS = 1;

/**
 * Lets the first process of a created container go, as `runc start` does by starting a runc of its own, which takes 15 to 20 ms: the process
 * has opened this FIFO for writing and becomes the container's program once somebody reads from it. Resolves when it has: a signal before that
 * would hit runc, which ends by some that the program handles or ignores. Gives false where nobody is there to be let go; runc has the words
 * for that. Rejects with a retryable `RucheError` when a process that lives does not come to it in time.
 */
export async function letGo(fifo: string, pid: number, timeoutMs = DEFAULT_TIMEOUT_MS): Promise<boolean> {
  // Before the FIFO is opened, which is all that a process needs that waits already.
  const before = await nameOf(pid);
  const file = await openIfThere(fifo);
  if (file === undefined) return false;
  const deadline = performance.now() + timeoutMs;
  try {
    for (; ; await rest(REST_MS)) {
      // Before the look: what has ended since has written already.
      const isAlive = (await nameOf(pid)) !== undefined;
      if (await hasWritten(file)) break;
      if (!isAlive) return false;
      if (performance.now() > deadline)
        throw embeddedError('engine-tool-failed', { tool: 'runc', why: `process ${pid} does not begin its program` });
    }
  } finally {
    await file.close();
  }
  // A container with it counts as created, one without as running.
  await unlink(fifo);
  // The kernel names a process by its program, from the moment on when that program's signal handling holds.
  while (before !== undefined && (await nameOf(pid)) === before && performance.now() < deadline) await rest(REST_MS);
  return true;
}

async function openIfThere(path: string): Promise<FileHandle | undefined> {
  try {
    return await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  } catch (cause) {
    if (cause instanceof Error && 'code' in cause && cause.code === 'ENOENT') return undefined;
    throw cause;
  }
}

/** Nothing to read means nobody there yet, or somebody who has not written. */
async function hasWritten(file: FileHandle): Promise<boolean> {
  try {
    return (await file.read(Buffer.alloc(1), 0, 1, null)).bytesRead > 0;
  } catch (cause) {
    if (cause instanceof Error && 'code' in cause && cause.code === 'EAGAIN') return false;
    throw cause;
  }
}
