import type { Loop } from '../../src/control/index.ts';
import type { Transaction } from '../../src/store/index.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import type { CodecLog } from './codec-log.ts';

/**
 * Runs a control loop and commits its transactions until it is idle. `onTransactions` receives the output of each
 * reconcile pass. Measured runs should not retain that output, because a manager does not.
 */
export function settle(
  loop: Loop,
  log: CodecLog,
  onTransactions: (transactions: readonly Transaction[]) => void = () => undefined,
): void {
  const random = new SeededRandom(1);
  for (;;) {
    const transactions = loop.reconcile(log.store, { now: log.storeTime, random });
    if (transactions.length > 0) {
      onTransactions(transactions);
      log.commit(transactions, (commit) => loop.mark(commit));
    } else if (loop.nextDeadline() !== Number.NEGATIVE_INFINITY) return;
  }
}

/** Commits recorded transactions again, on a store identical to the one they were computed from. */
export function replay(passes: readonly (readonly Transaction[])[], log: CodecLog): void {
  for (const transactions of passes) log.commit(transactions);
}

export function time(work: () => unknown): number {
  const startedAt = performance.now();
  work();
  return performance.now() - startedAt;
}

/** Wall-clock time and this thread's CPU time. On a shared host, the CPU time is the more reliable of the two. */
export interface Timing {
  readonly wallMs: number;
  readonly cpuMs: number;
}

export function measureTiming(work: () => unknown): Timing {
  const before = process.threadCpuUsage();
  const wallMs = time(work);
  const { user, system } = process.threadCpuUsage(before);
  return { wallMs, cpuMs: (user + system) / 1_000 };
}
