import { setTimeout as delay } from 'node:timers/promises';
import type { Dial } from './dialer.ts';
import { PUBLISHED_PORT } from './system.ts';

const REQUEST_INTERVAL_MS = 25;
/** This is shorter than TCP's first retransmission, so a lost packet is a failure. */
const REQUEST_TIMEOUT_MS = 500;
/** The service counts as recovered after this time without a failure. */
const RECOVERED_MS = 3_000;
const RECOVERY_TIMEOUT_MS = 90_000;

/**
 * Sends overlapping requests to a host's published port, each on a new connection, until they stop failing.
 *
 * @returns The time from the call to the start of the last request that failed, in milliseconds.
 * @throws {Error} If requests still fail after 90 seconds.
 */
export async function timeUntilRequestsSucceed(dial: Dial, address: string, signal: AbortSignal): Promise<number> {
  const startedAt = performance.now();
  let lastFailureAt = startedAt;
  while (performance.now() - lastFailureAt < RECOVERED_MS) {
    const sentAt = performance.now();
    if (sentAt - startedAt > RECOVERY_TIMEOUT_MS)
      throw new Error(`requests still fail after ${RECOVERY_TIMEOUT_MS} ms`);
    const response = getsResponse(dial, address).catch(() => false);
    void Promise.race([response, delay(REQUEST_TIMEOUT_MS, false)]).then((hasSucceeded) => {
      if (!hasSucceeded) lastFailureAt = Math.max(lastFailureAt, sentAt);
    });
    await delay(REQUEST_INTERVAL_MS, undefined, { signal });
  }
  return lastFailureAt - startedAt;
}

/** Any status counts, because only a task can respond. */
async function getsResponse(dial: Dial, address: string): Promise<boolean> {
  const socket = await dial(address, PUBLISHED_PORT);
  socket.setTimeout(REQUEST_TIMEOUT_MS, () => socket.destroy());
  socket.write('GET / HTTP/1.0\r\n\r\n');
  const response = Buffer.concat(await socket.toArray());
  return response.toString().startsWith('HTTP/');
}
