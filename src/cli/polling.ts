import { setTimeout as sleep } from 'node:timers/promises';
import { RucheError } from '../base/index.ts';

/** How often a command asks for the progress of an operation that the cluster runs, in milliseconds. */
export const POLL_MS = 1_000;

/** How long a command keeps asking without an answer, for example while a leader is elected. */
const MAX_OUTAGE_MS = 60_000;

/** Repeats a read while the daemon or the leader is unavailable. Rejects with the last error after a minute. */
export async function retryDuringOutage<T>(read: () => Promise<T>): Promise<T> {
  const giveUpAt = Date.now() + MAX_OUTAGE_MS;
  for (;;) {
    try {
      return await read();
    } catch (error) {
      if (!isOutage(error) || Date.now() > giveUpAt) throw error;
      await sleep(POLL_MS);
    }
  }
}

function isOutage(error: unknown): boolean {
  if (!(error instanceof RucheError)) return false;
  return error.code === 'daemon-rejected' ? Number(error.params.status) >= 500 : error.kind === 'unavailable';
}
