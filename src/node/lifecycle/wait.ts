import type { Cancel, Clock } from '../../base/index.ts';

export interface Wait {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  readonly isSo: () => boolean;
  /** Calls `look` whenever it may have become so. */
  readonly watch: (look: () => void) => Cancel;
}

/** Waits for something that is told of. How it ended: it is so, the time is over, or nobody waits any more. Never rejects. */
export function waitUntil({ clock, timeoutMs, signal, isSo, watch }: Wait): Promise<'so' | 'late' | 'aborted'> {
  return new Promise((resolve) => {
    const end = (how: 'so' | 'late' | 'aborted'): void => {
      stopWatching();
      stopTimer();
      signal.removeEventListener('abort', onAbort);
      resolve(how);
    };
    const look = (): void => {
      if (isSo()) end('so');
    };
    const onAbort = (): void => end('aborted');
    const stopWatching = watch(look);
    const stopTimer = clock.after(timeoutMs, () => end('late'));
    signal.addEventListener('abort', onAbort, { once: true });
    if (signal.aborted) onAbort();
    else look();
  });
}
