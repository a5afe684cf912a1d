import type { Loop } from '../../src/control/index.ts';
import type { Transaction } from '../../src/store/index.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import type { CodecLog } from './codec-log.ts';

/**
 * Lets a loop act and commits what it decides until it rests. `keep` is given what was decided, act by act; who measures keeps nothing of
 * it, as a manager does not.
 */
export function settle(
  loop: Loop,
  log: CodecLog,
  keep: (decided: readonly Transaction[]) => void = () => undefined,
): void {
  const random = new SeededRandom(1);
  for (;;) {
    const decided = loop.act(log.store, { now: log.storeTime, random });
    if (decided.length > 0) {
      keep(decided);
      log.commit(decided, (commit) => loop.mark(commit));
    } else if (loop.nextDeadline() !== Number.NEGATIVE_INFINITY) return;
  }
}

/** Commits what was decided once more, on a store like the one that it was decided on. */
export function replay(acts: readonly (readonly Transaction[])[], log: CodecLog): void {
  for (const decided of acts) log.commit(decided);
}

export function time(work: () => unknown): number {
  const startedAt = performance.now();
  work();
  return performance.now() - startedAt;
}

/** Real time, and what this thread had of a processor meanwhile: on a machine that others use too, the one that says something. */
export interface Took {
  readonly realMs: number;
  readonly processorMs: number;
}

export function took(work: () => unknown): Took {
  const before = process.threadCpuUsage();
  const realMs = time(work);
  const { user, system } = process.threadCpuUsage(before);
  return { realMs, processorMs: (user + system) / 1_000 };
}
