// Retries the requests that a busy registry rejects.
import { randomInt } from 'node:crypto';
import { backoffDelay, type Clock, RucheError, sleep, wallTime } from '../../base/index.ts';
import { discard, type HttpResponse } from './transport.ts';

/** The sum of all waits. It is shorter than the deadlines of a deployment's lookups, so that users get the registry's own message. */
export const MAX_RETRY_WAIT_MS = 20_000;
/** A server error that lasts longer is an outage, in which a node should turn to its peers. */
const MAX_FAILURE_WAIT_MS = 5_000;
const BACKOFF = { initialMs: 250, maxMs: 2_000 };

/** Status 501 and 505 say that the request can never succeed. */
export function isTemporaryStatus(status: number): boolean {
  return status === 408 || status === 429 || (status >= 500 && status !== 501 && status !== 505);
}

/** Returns the first response without a temporary status, or the last one for which there was time. */
export async function retryWhileBusy(
  send: () => Promise<HttpResponse>,
  clock: Clock,
  signal: AbortSignal,
): Promise<HttpResponse> {
  let waitedMs = 0;
  for (let attempt = 0; ; attempt++) {
    // The random part keeps parallel lookups from meeting again.
    const backoffMs = backoffDelay(BACKOFF, attempt);
    let waitMs = randomInt(backoffMs / 2, backoffMs * 1.5);
    try {
      const response = await send();
      waitMs += retryAfterMs(response, clock);
      if (!shouldRetry(response.status, waitedMs + waitMs)) return response;
      await discard(response);
    } catch (error) {
      const isFromTokenServer = error instanceof RucheError && error.code === 'registry-failed';
      if (!isFromTokenServer || !shouldRetry(Number(error.params.status), waitedMs + waitMs)) throw error;
    }
    waitedMs += waitMs;
    await sleep(clock, waitMs, signal);
    signal.throwIfAborted();
  }
}

function shouldRetry(status: number, totalWaitMs: number): boolean {
  return isTemporaryStatus(status) && totalWaitMs <= (status === 429 ? MAX_RETRY_WAIT_MS : MAX_FAILURE_WAIT_MS);
}

/** The header has a number of seconds or a date. See RFC 9110, section 10.2.3. */
function retryAfterMs({ headers }: HttpResponse, clock: Clock): number {
  const value = headers.get('retry-after') ?? '0';
  const waitMs = /^\d+$/.test(value) ? Number(value) * 1000 : Date.parse(value) - wallTime(clock);
  return Number.isNaN(waitMs) ? 0 : Math.max(waitMs, 0);
}
