// `runc exec` exits only when all processes have closed its pipes. After `sh -c 'server &'`, that can take forever.
import { readdir } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ChildProcess, readIfExists, undefinedIfNotFound } from '../../../os/index.ts';

/** Background children have one to two of these intervals to write their output. Docker waits for two seconds. */
const POLL_MS = 1000;

/**
 * Calls `onExit` if the process has exited and all of its output has been read, but runc is still running. The call happens while the
 * buffers of runc's streams are empty, so the caller can discard later output without losing any of the process's own.
 *
 * @param logPath The log of `runc --debug`, which is the only place where runc reports the exit code before it exits.
 * @param signal Ends the wait. The promise then rejects.
 */
export async function watchForBackgroundChildren(
  runc: ChildProcess,
  { pid, logPath, signal }: { readonly pid: number; readonly logPath: string; readonly signal: AbortSignal },
  onExit: (exitCode: number) => void,
): Promise<void> {
  const exitRecord = new RegExp(`^time="[^"]*" level=debug msg="process exited".* pid=${pid} status=(\\d+)$`, 'm');
  const streams = [runc.stdout, runc.stderr].flatMap((stream) => stream ?? []);
  let exitCode: string | undefined;
  while (exitCode === undefined) {
    await sleep(POLL_MS, undefined, { signal });
    exitCode = exitRecord.exec((await readIfExists(logPath)) ?? '')?.[1];
  }
  const receivedBytes = () => streams.map((stream) => ('bytesRead' in stream ? stream.bytesRead : 0)).join();
  for (;;) {
    await sleep(POLL_MS, undefined, { signal });
    // A sleeping runc has either forwarded everything, or it waits for this process to read. In that case, more data arrives or is buffered.
    const before = receivedBytes();
    const isIdle = await isAsleep(runc);
    const isRead = receivedBytes() === before && streams.every((stream) => stream.readableLength === 0);
    signal.throwIfAborted();
    if (isIdle && isRead) return onExit(Number(exitCode));
  }
}

/** Returns whether all threads of a process wait for an event. On a busy machine, a thread with work can wait long for a CPU. */
async function isAsleep({ pid }: ChildProcess): Promise<boolean> {
  const threads = await readdir(`/proc/${pid}/task`).catch(undefinedIfNotFound);
  if (threads === undefined) return false;
  for (const thread of threads) {
    const status = await readIfExists(`/proc/${pid}/task/${thread}/status`);
    if (!/^State:\s+S/m.test(status ?? '')) return false;
  }
  return true;
}
