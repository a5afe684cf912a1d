import { constants } from 'node:fs';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { osError, processName, TOOL_TIMEOUT_MS } from '../../../os/index.ts';
import { systemErrorCode } from '../../errors.ts';
import { ignoreMissing } from '../host/path-exists.ts';

/** The init process needs only tens of microseconds, so poll at the shortest interval. */
const POLL_INTERVAL_MS = 1;

/**
 * Starts the init process of a created container without running `runc start`, which takes 15 to 20 ms.
 *
 * The init process blocks on writing to the exec FIFO and executes the container's command once the FIFO is read. This
 * function resolves only after that exec. An earlier signal would reach runc init, which dies from some signals that
 * the command would handle or ignore.
 *
 * @returns False if no process is waiting. The caller can then run `runc start` to get runc's error message.
 * @throws {RucheError} A retryable error if the process is alive but does not reach the FIFO in time.
 */
export async function releaseInitProcess(fifo: string, pid: number, timeoutMs = TOOL_TIMEOUT_MS): Promise<boolean> {
  // Read the name first, because opening the FIFO is enough to unblock a process that is already waiting.
  const initName = await processName(pid);
  const file = await ignoreMissing(open(fifo, constants.O_RDONLY | constants.O_NONBLOCK));
  if (file === undefined) return false;
  const deadline = performance.now() + timeoutMs;
  try {
    for (; ; await delay(POLL_INTERVAL_MS)) {
      // Check liveness before reading, so that a process that wrote and then exited is not missed.
      const isAlive = (await processName(pid)) !== undefined;
      if (await hasWritten(file)) break;
      if (!isAlive) return false;
      if (performance.now() > deadline)
        throw osError('engine-tool-failed', {
          tool: 'runc',
          reason: `process ${pid} did not start the container's command in time`,
        });
    }
  } finally {
    await file.close();
  }
  // runc reports a container as created while the FIFO exists, and as running afterward.
  await unlink(fifo);
  // The process name changes on exec, which is also when the command's own signal handling takes effect.
  while (initName !== undefined && (await processName(pid)) === initName && performance.now() < deadline)
    await delay(POLL_INTERVAL_MS);
  return true;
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
