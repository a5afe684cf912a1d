import { type Clock, messageOf, withTimeout } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';

/** Waits for `promise` with a timeout, and reports an abort as `call-canceled`. The operation itself continues. */
export function waitFor<T>(
  promise: Promise<T>,
  { clock, ...options }: { clock: Clock; timeoutMs: number; what: string; signal: AbortSignal | undefined },
): Promise<T> {
  const abortError = (cause: unknown) =>
    rpcError('call-canceled', { method: options.what, reason: messageOf(cause), cause });
  // If the signal is already aborted, the caller gets that error and nothing else observes the promise.
  promise.catch(() => undefined);
  return withTimeout(clock, { ...options, abortError }, () => promise);
}
