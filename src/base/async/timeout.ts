import type { Timers } from '../clock.ts';
import { baseError } from '../errors.ts';

export interface TimeoutOptions {
  readonly timeoutMs: number;
  /** The operation's name for the default `deadline-exceeded` error, or a function that creates another error. */
  readonly what: string | (() => Error);
  /** Cancels the operation before the timeout. */
  readonly signal?: AbortSignal | undefined;
  /** Converts the reason of `signal` into the error to report. By default, the reason itself is reported. */
  readonly abortError?: (reason: unknown) => Error;
}

/**
 * Runs `work` and settles with its result, unless the timeout expires or `options.signal` aborts first. In those two
 * cases it rejects immediately and aborts the signal that `work` received. It does not wait for `work` to stop, and it
 * discards a late result.
 *
 * `work` is not called if `options.signal` is already aborted.
 *
 * @example
 * const info = await withTimeout(clock, { timeoutMs: 5_000, what: 'inspecting the container', signal }, (signal) => inspect(id, signal));
 */
export function withTimeout<T>(
  clock: Timers,
  options: TimeoutOptions,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const deadline = startDeadline(clock, options, reject);
    if (deadline.signal.aborted) return;
    const run = async (): Promise<T> => work(deadline.signal);
    run().then(resolve, reject).finally(deadline.cancel);
  });
}

/**
 * Runs `work` with a signal that aborts when the timeout expires or `options.signal` aborts. Unlike `withTimeout`, it
 * always waits for `work` and settles with its result. Use it when `work` honors the signal and must finish its cleanup
 * before the caller continues.
 *
 * `work` is not called if `options.signal` is already aborted.
 */
export async function withTimeoutSignal<T>(
  clock: Timers,
  options: TimeoutOptions,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const deadline = startDeadline(clock, options);
  try {
    deadline.signal.throwIfAborted();
    return await work(deadline.signal);
  } finally {
    deadline.cancel();
  }
}

/** Returns a signal that aborts at the timeout or with the caller's signal. `onAbort` runs before its listeners. */
function startDeadline(
  clock: Timers,
  { timeoutMs, what, signal, abortError }: TimeoutOptions,
  onAbort?: (error: unknown) => void,
): { readonly signal: AbortSignal; readonly cancel: () => void } {
  const controller = new AbortController();
  const cancel = (): void => {
    cancelTimer();
    signal?.removeEventListener('abort', forwardAbort);
  };
  const abort = (error: unknown): void => {
    cancel();
    onAbort?.(error);
    controller.abort(error);
  };
  const forwardAbort = (): void => abort(abortError === undefined ? signal?.reason : abortError(signal?.reason));
  const cancelTimer = clock.after(timeoutMs, () =>
    abort(typeof what === 'string' ? baseError('deadline-exceeded', { what, timeoutMs }) : what()),
  );
  if (signal?.aborted) forwardAbort();
  else signal?.addEventListener('abort', forwardAbort, { once: true });
  return { signal: controller.signal, cancel };
}
