import type { Cancel, Clock } from '../clock.ts';

export type WaitOutcome = 'satisfied' | 'timeout' | 'aborted';

export interface WaitOptions {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  readonly condition: () => boolean;
  /** Calls `check` whenever the condition may have changed. */
  readonly watch: (check: () => void) => Cancel;
}

/** Waits until a condition is true, the timeout expires, or the signal is aborted. Never rejects. */
export function waitUntil({ clock, timeoutMs, signal, condition, watch }: WaitOptions): Promise<WaitOutcome> {
  return new Promise((resolve) => {
    const finish = (outcome: WaitOutcome): void => {
      stopWatching();
      stopTimer();
      signal.removeEventListener('abort', onAbort);
      resolve(outcome);
    };
    const check = (): void => {
      if (condition()) finish('satisfied');
    };
    const onAbort = (): void => finish('aborted');
    const stopWatching = watch(check);
    const stopTimer = clock.after(timeoutMs, () => finish('timeout'));
    signal.addEventListener('abort', onAbort, { once: true });
    if (signal.aborted) onAbort();
    else check();
  });
}
