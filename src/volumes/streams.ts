import { pipeline } from 'node:stream/promises';
import { type Clock, formatMs } from '../base/index.ts';
import { type ExecOptions, spawn, waitForExit } from '../os/index.ts';
import { failed } from './errors.ts';

const MAX_STDERR_BYTES = 2_000;

export interface ProgramOptions extends Pick<ExecOptions, 'cwd' | 'env'> {
  readonly input?: AsyncIterable<Uint8Array> | undefined;
  /** Whether the input is a response to the output. Such a program decides itself when it has read enough. */
  readonly isInteractive?: boolean;
  readonly signal: AbortSignal;
}

/**
 * Runs a program, yields its output with back pressure, and returns how it has exited. The program is killed if the signal aborts, if
 * the caller stops reading, or if `input` throws. That error is then rethrown.
 */
export async function* streamProgram(
  [file, args]: readonly [file: string, args: readonly string[]],
  { input, isInteractive = false, signal, ...options }: ProgramOptions,
): AsyncGenerator<Buffer, { readonly code: number; readonly stderr: string }> {
  signal.throwIfAborted();
  const child = spawn(file, args, { ...options, stdio: 'pipe' });
  const interrupted = Promise.withResolvers<never>();
  // A program that is blocked on a file system does not die, so nothing waits for its exit after an interruption.
  const exited = Promise.race([waitForExit(child, MAX_STDERR_BYTES), interrupted.promise]);
  const settled = Promise.allSettled([exited]);
  const interrupt = (reason: unknown) => {
    interrupted.reject(reason);
    child.kill('SIGKILL');
    child.stdout.destroy();
  };
  const onAbort = () => interrupt(signal.reason);
  signal.addEventListener('abort', onAbort);
  async function* guardedInput() {
    try {
      yield* input ?? [];
    } catch (error) {
      // The program must not take the end of its input for the end of the data.
      interrupt(error);
    }
  }
  // A program that closes its input early explains why in its exit status.
  const written = Promise.allSettled([pipeline(guardedInput(), child.stdin)]);
  try {
    try {
      yield* child.stdout;
    } catch (error) {
      interrupt(error);
    }
    const status = await exited;
    if (status.code !== 0 || input === undefined || isInteractive) return status;
    const [writing] = await Promise.race([written, interrupted.promise]);
    return writing.status === 'fulfilled' ? status : { code: 1, stderr: 'it did not read all of its input' };
  } finally {
    signal.removeEventListener('abort', onAbort);
    interrupt(new Error('the caller has stopped reading'));
    await settled;
  }
}

/** Runs a generator to its end, and returns its result. What it yields is discarded. */
export async function resultOf<Result>(generator: AsyncGenerator<unknown, Result>): Promise<Result> {
  for (;;) {
    const next = await generator.next();
    if (next.done) return next.value;
  }
}

/** Passes a stream on. It calls `onChunk` with the size of each chunk. */
export async function* counted(
  chunks: AsyncIterable<Uint8Array>,
  onChunk: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    onChunk(chunk.length);
    yield chunk;
  }
}

/**
 * Runs `work` with a signal that aborts if `work` does not call `onProgress` for `timeoutMs`, until it calls `stopWatching`. The
 * signal also aborts once `work` has settled, which ends any stream that it has left open. It rejects as soon as the signal aborts.
 */
export async function withStallTimeout<T>(
  clock: Clock,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
  work: (signal: AbortSignal, onProgress: () => void, stopWatching: () => void) => Promise<T>,
): Promise<T> {
  const ended = new AbortController();
  let lastProgressAt = clock.now();
  const check = () => {
    const remainingMs = lastProgressAt + timeoutMs - clock.now();
    if (remainingMs > 0) cancel = clock.after(remainingMs, check);
    else ended.abort(failed(`no data was transferred for ${formatMs(timeoutMs)}`));
  };
  let cancel = clock.after(timeoutMs, check);
  const onProgress = () => {
    lastProgressAt = clock.now();
  };
  const combined = AbortSignal.any([signal, ended.signal]);
  try {
    combined.throwIfAborted();
    const aborted = new Promise<never>((_, reject) =>
      combined.addEventListener('abort', () => reject(combined.reason)),
    );
    return await Promise.race([work(combined, onProgress, () => cancel()), aborted]);
  } finally {
    cancel();
    ended.abort(failed('the transfer has ended'));
  }
}
