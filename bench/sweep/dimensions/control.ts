import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Layout, runLargeCluster } from '../../control/large-cluster.ts';
import type { Dimension } from '../dimension.ts';

const WARM_UP_TASKS = 2_000;

/** Measures the leader's control loops and its store in this process, because one node cannot host a large cluster. */
function controlLoops(name: string, title: string, layout: Omit<Layout, 'tasks'>): Dimension {
  return {
    name,
    title,
    sizes: [2_000, 20_000],
    quickSizes: [300, 3_000],
    async *run(_node, sizes) {
      Array.from(runLargeCluster({ ...layout, tasks: Math.min(WARM_UP_TASKS, ...sizes) }));
      for (const size of sizes)
        for (const { phase, tasks, cpuMs } of runLargeCluster({ ...layout, tasks: size })) {
          yield { series: `${phase}, per task`, size, cpuMs: cpuMs / tasks };
          await nextTurn();
        }
    },
  };
}

export const control = controlLoops('control', 'Control loops: tasks of one service', {});

export const overlayControl = controlLoops('overlay-control', 'Control loops: tasks on overlay networks', {
  replicasPerService: 100,
  hasNetworks: true,
});
