import type { Timers } from '../clock.ts';

/**
 * Resolves after `delayMs`, or as soon as `signal` aborts. It never rejects, so a caller that passes a signal checks it
 * afterward.
 *
 * @example
 * await sleep(clock, backoff.next(), signal);
 * signal.throwIfAborted();
 */
export function sleep(clock: Timers, delayMs: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const wake = (): void => {
      cancelTimer();
      signal?.removeEventListener('abort', wake);
      resolve();
    };
    const cancelTimer = clock.after(delayMs, wake);
    signal?.addEventListener('abort', wake, { once: true });
  });
}
