import { constants } from 'node:fs';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { identify, isBeforeExec, osError, TOOL_TIMEOUT_MS } from '../../../os/index.ts';
import { systemErrorCode } from '../../errors.ts';
import { ignoreMissing } from '../host/path-exists.ts';
import type { RuntimeTraits } from './differences.ts';

/** The init process needs only tens of microseconds, so poll at the shortest interval. */
const POLL_INTERVAL_MS = 1;

/**
 * Starts the init process of a created container without running `runc start`, which takes 15 to 20 ms.
 *
 * The init process blocks on the exec FIFO, and executes the container's command once one byte has passed through it. This
 * function resolves only after that exec. An earlier signal would reach the runtime's own code, which dies from some signals
 * that the command would handle or ignore.
 *
 * @returns False if no process is waiting. The caller can then run the runtime to get its error message.
 * @throws {RucheError} A retryable error if the process is alive but does not reach the FIFO in time.
 */
export async function releaseInitProcess(
  fifo: string,
  access: RuntimeTraits['execFifo'],
  pid: number,
  timeoutMs = TOOL_TIMEOUT_MS,
): Promise<boolean> {
  const deadline = performance.now() + timeoutMs;
  const isReleased = access === 'read' ? await readByte(fifo, pid, deadline) : await writeByte(fifo);
  if (!isReleased) return false;
  // A runtime reports a container as created while the FIFO exists, and as running afterward.
  await unlink(fifo);
  while ((await isBeforeExec(pid)) && performance.now() < deadline) await delay(POLL_INTERVAL_MS);
  return true;
}

async function readByte(fifo: string, pid: number, deadline: number): Promise<boolean> {
  await using file = await ignoreMissing(open(fifo, constants.O_RDONLY | constants.O_NONBLOCK));
  if (file === undefined) return false;
  for (; ; await delay(POLL_INTERVAL_MS)) {
    // Check liveness before reading, so that a process that wrote and then exited is not missed.
    const isAlive = (await identify(pid)) !== undefined;
    if (await hasWritten(file)) return true;
    if (!isAlive) return false;
    if (performance.now() > deadline)
      throw osError('engine-tool-failed', {
        tool: 'runc',
        reason: `process ${pid} did not start the container's command in time`,
      });
  }
}

/** An empty read means that the writer has not opened the FIFO or has not written yet. */
async function hasWritten(file: FileHandle): Promise<boolean> {
  try {
    return (await file.read(Buffer.alloc(1), 0, 1, null)).bytesRead > 0;
  } catch (cause) {
    if (systemErrorCode(cause) === 'EAGAIN') return false;
    throw cause;
  }
}

/** The reader has had the FIFO open since its creation, so a FIFO without a reader means that it has exited. */
async function writeByte(fifo: string): Promise<boolean> {
  try {
    await using file = await open(fifo, constants.O_WRONLY | constants.O_NONBLOCK);
    await file.write(Buffer.alloc(1));
    return true;
  } catch (cause) {
    if (['ENOENT', 'ENXIO', 'EPIPE'].includes(systemErrorCode(cause) ?? '')) return false;
    throw cause;
  }
}
