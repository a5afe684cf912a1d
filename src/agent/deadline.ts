import { backoffDelay, type Clock, type Random, withTimeout } from '../base/index.ts';
import { agentError } from './errors.ts';

/**
 * Returns a random delay in milliseconds before the agent reconnects to a manager or to the engine. The upper bound
 * follows SwarmKit's sequence of 100, 300, 700 and so on, up to 8 s.
 *
 * @param attempt The number of earlier attempts since the last successful connection.
 */
export function reconnectDelay(random: Random, attempt: number): number {
  return 1 + random.below(backoffDelay({ initialMs: 200, maxMs: 8_100 }, attempt) - 100);
}

/** Like `withTimeout`, but reports an abort as the retryable `step-canceled`, so that it does not fail the task. */
export function withDeadline<T>(
  clock: Clock,
  limit: { readonly what: string; readonly timeoutMs: number; readonly signal: AbortSignal },
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const abortError = (cause: unknown) => agentError('step-canceled', { what: limit.what, cause });
  return withTimeout(clock, { ...limit, abortError }, work);
}
