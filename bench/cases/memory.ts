import { assert } from '../../src/base/index.ts';
import { createLoops } from '../../src/control/index.ts';
import type { Bench } from '../runner/bench.ts';
import { collectGarbage } from '../runner/garbage.ts';
import { summarize } from '../runner/statistics.ts';
import { type Population, populateStore } from '../scheduler/fill.ts';
import { settle } from '../scheduler/schedule.ts';

/** Measures a manager's heap usage per running task. Each task has a container status and one network attachment. */
export const bench: Bench = {
  name: 'memory',
  description: 'heap bytes per running task, with 1k nodes and 100k tasks, and with 10k nodes and 1M tasks',
  async *run({ quick, progress, signal }) {
    const sizes = quick
      ? [[1_000, 100_000]]
      : [
          [1_000, 100_000],
          [10_000, 1_000_000],
        ];
    for (const [nodes = 0, tasks = 0] of sizes) {
      if (signal.aborted) return;
      progress(`${tasks} tasks`);
      const caseInfo = (label: string) =>
        ({ bench: 'memory', case: `${nodes / 1_000}k x ${tasks / 1_000}k ${label}`, unit: 'B' }) as const;
      const { store, leader } = measureHeap({ nodes, tasks, services: 100, state: 'running', withRuntimeState: true });
      yield summarize(caseInfo('store'), [store / tasks]);
      yield summarize(caseInfo('store and leader'), [(store + leader) / tasks]);
    }
  },
};

/**
 * Returns the heap bytes that the store uses for its tasks, and the additional bytes that the leader's control loops
 * use after reading them all.
 */
function measureHeap(population: Population): { readonly store: number; readonly leader: number } {
  const initial = heapBytes();
  const empty = populateStore({ ...population, tasks: 0 });
  const withoutTasks = heapBytes() - initial;
  const log = populateStore(population);
  const store = heapBytes() - initial - 2 * withoutTasks;
  const loops = createLoops();
  for (const loop of loops) {
    loop.start(log.store);
    settle(loop, log);
  }
  const leader = heapBytes() - initial - 2 * withoutTasks - store;
  // These assertions also keep the stores and loops reachable, so that they are not garbage collected before the
  // measurement.
  assert(empty.store.count('node') === log.store.count('node'), 'both stores have the same number of nodes');
  assert(
    loops.every((loop) => loop.nextDeadline() !== Number.NEGATIVE_INFINITY),
    'all control loops are idle',
  );
  return { store, leader };
}

function heapBytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}
