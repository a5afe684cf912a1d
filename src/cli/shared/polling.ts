import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf, RucheError } from '../../base/index.ts';
import { cliError } from './errors.ts';
import { printable, writeError } from './output.ts';

/** How often a command asks for the progress of an operation that the cluster runs, in milliseconds. */
export const POLL_MS = 1_000;

/** How long a command keeps asking without an answer, for example while a leader is elected. */
const MAX_OUTAGE_MS = 60_000;

/**
 * Repeats a read while the daemon or the leader is unavailable. It gives up after a minute.
 *
 * @param operation Names what the command follows, for the error `watch-failed`.
 */
export async function retryDuringOutage<T>(operation: string, read: () => Promise<T>): Promise<T> {
  const giveUpAt = Date.now() + MAX_OUTAGE_MS;
  for (let attempt = 1; ; attempt++) {
    try {
      return await read();
    } catch (error) {
      if (!isOutage(error)) throw error;
      if (Date.now() > giveUpAt) throw cliError('watch-failed', { operation, cause: error });
      if (attempt === 1) writeError(`Waiting for the manager: ${printable(messageOf(error))}\n`);
      await sleep(POLL_MS);
    }
  }
}

function isOutage(error: unknown): boolean {
  if (!(error instanceof RucheError)) return false;
  return error.code === 'daemon-rejected' ? Number(error.params.status) >= 500 : error.kind === 'unavailable';
}
