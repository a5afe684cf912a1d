import { type Clock, sleep } from '../../base/index.ts';
import type { Transaction } from '../../store/index.ts';
import type { ManagerPort } from '../manager-port.ts';

const PROGRESS_INTERVAL_MS = 3_000;

/**
 * Runs `work`, and stores the number of bytes that it has reported every few seconds, so that a client of any manager can show it.
 *
 * @param progress Returns the transaction for a total, or `undefined` if no client is waiting.
 */
export async function withProgress<T>(
  clock: Clock,
  manager: Pick<ManagerPort, 'update'>,
  progress: (totalBytes: number) => Transaction | undefined,
  work: (onBytes: (bytes: number) => void) => Promise<T>,
): Promise<T> {
  const ended = new AbortController();
  let [total, stored] = [0, 0];
  const report = async () => {
    for (;;) {
      await sleep(clock, PROGRESS_INTERVAL_MS, ended.signal);
      if (ended.signal.aborted) return;
      const transaction = total === stored ? undefined : progress(total);
      stored = total;
      // A failed write is harmless, because the next total replaces it.
      if (transaction !== undefined) await Promise.allSettled([manager.update(() => transaction, ended.signal)]);
    }
  };
  const reporting = report();
  try {
    return await work((bytes) => {
      total += bytes;
    });
  } finally {
    ended.abort();
    await reporting;
  }
}
