import { baseError, type Clock, messageOf } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';

export interface Patience {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** What is waited for, for the error. */
  readonly what: string;
}

/** What `promise` settles with, unless the deadline passes or the caller gives up before; the promise itself goes on for others. */
export function until<T>(promise: Promise<T>, { clock, timeoutMs, signal, what }: Patience): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => {
      const cause = signal?.reason;
      end(() => reject(rpcError('call-cancelled', { method: what, reason: messageOf(cause), cause })));
    };
    const cancel = clock.after(timeoutMs, () => end(() => reject(baseError('deadline-passed', { what, timeoutMs }))));
    const end = (settle: () => void): void => {
      cancel();
      signal?.removeEventListener('abort', onAbort);
      settle();
    };
    promise.then(
      (value) => end(() => resolve(value)),
      (error) => end(() => reject(error)),
    );
    if (signal?.aborted) onAbort();
    else signal?.addEventListener('abort', onAbort, { once: true });
  });
}
