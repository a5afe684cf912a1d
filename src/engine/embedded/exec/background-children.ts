// The output of an exec ends only when all processes have closed its pipes. After `sh -c 'server &'`, that can take forever.
import { readdir } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { type ChildProcess, readIfExists, undefinedIfNotFound } from '../../../os/index.ts';

/** Background children have one to two of these intervals to write their output. Docker waits for two seconds. */
const POLL_MS = 1000;

/**
 * Returns the exit code once the process has exited and all of its output has been read, but runc is still running. The buffers of
 * runc's streams are then empty, so the caller can discard later output without losing any of the process's own.
 *
 * @param logPath The log of `runc --debug`, which is the only place where runc reports the exit code before it exits.
 * @param signal Ends the wait. The promise then rejects.
 */
export async function waitForRelayedExit(
  runc: ChildProcess,
  { pid, logPath, signal }: { readonly pid: number; readonly logPath: string; readonly signal: AbortSignal },
): Promise<number> {
  const exitRecord = new RegExp(`^time="[^"]*" level=debug msg="process exited".* pid=${pid} status=(\\d+)$`, 'm');
  let exitCode: string | undefined;
  while (exitCode === undefined) {
    await sleep(POLL_MS, undefined, { signal });
    exitCode = exitRecord.exec((await readIfExists(logPath)) ?? '')?.[1];
  }
  // A sleeping runc has either forwarded everything, or it waits for this process to read. In that case, more data arrives or is buffered.
  const streams = [runc.stdout, runc.stderr].flatMap((stream) => stream ?? []);
  await waitUntilRead(streams, () => isAsleep(runc), signal);
  return Number(exitCode);
}

/** Like `waitForRelayedExit`, for the pipes of a process that has exited. It rejects when they are closed. */
export async function waitForEmptyPipes(streams: readonly Readable[]): Promise<void> {
  const closed = new AbortController();
  const check = () => {
    if (streams.every((stream) => stream.closed)) closed.abort();
  };
  for (const stream of streams) stream.once('close', check);
  check();
  await sleep(POLL_MS, undefined, { signal: closed.signal });
  // The event loop polls the pipes between a timer and an immediate.
  await waitUntilRead(streams, () => setImmediate(true), closed.signal);
}

/** Resolves when nothing has arrived during a call of `isSenderIdle` that returned true, and the buffers are empty. */
async function waitUntilRead(
  streams: readonly Readable[],
  isSenderIdle: () => Promise<boolean>,
  signal: AbortSignal,
): Promise<void> {
  const receivedBytes = () => streams.map((stream) => ('bytesRead' in stream ? stream.bytesRead : 0)).join();
  const areEmpty = () => streams.every((stream) => stream.readableLength === 0);
  for (;;) {
    await sleep(POLL_MS, undefined, { signal });
    // A stream with a full buffer does not poll its pipe.
    if (!areEmpty()) continue;
    const before = receivedBytes();
    const isIdle = await isSenderIdle();
    signal.throwIfAborted();
    if (isIdle && receivedBytes() === before && areEmpty()) return;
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
