import type { Clock } from '../clock.ts';
import { sleep } from './sleep.ts';

interface PollOptions {
  readonly timeoutMs: number;
  readonly intervalMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Checks a condition until it holds, and returns false if the time runs out. The last check starts after the deadline,
 * so a pause of this process does not cause a timeout. Prefer `waitUntil` if something announces the changes.
 *
 * @throws The error of `condition`, or the reason of `signal`.
 */
export async function poll(
  clock: Clock,
  { timeoutMs, intervalMs, signal }: PollOptions,
  condition: () => boolean | Promise<boolean>,
): Promise<boolean> {
  const deadline = clock.now() + timeoutMs;
  for (;;) {
    signal?.throwIfAborted();
    const isLastCheck = clock.now() >= deadline;
    if (await condition()) return true;
    if (isLastCheck) return false;
    await sleep(clock, intervalMs, signal);
  }
}
