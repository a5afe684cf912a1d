import type { Dimension, Point } from '../dimension.ts';
import type { SweepNode } from '../node.ts';
import { createNetwork, removeService, rollService, type Service, startService } from '../services.ts';

const WARM_UP_REPLICAS = 20;
const SIZES = { sizes: [20, 60, 200, 250], quickSizes: [10, 30] };

/** Starts, updates and removes one service at each size. */
async function* run(node: SweepNode, sizes: readonly number[], options: Partial<Service>): AsyncGenerator<Point> {
  const name = 'web';
  await startService(node, { ...options, name, replicas: Math.min(WARM_UP_REPLICAS, ...sizes) });
  await rollService(node, name);
  await node.measure(() => removeService(node, name));
  for (const size of sizes) {
    const perTask = async (operation: string, work: () => Promise<void>): Promise<Point> => ({
      series: `${operation}, per task`,
      size,
      cpuMs: (await node.measure(work)) / size,
    });
    yield await perTask('start', () => startService(node, { ...options, name, replicas: size }));
    yield await perTask('update', () => rollService(node, name));
    yield await perTask('remove', () => removeService(node, name));
  }
}

export const tasks: Dimension = {
  name: 'tasks',
  title: 'Tasks without a network',
  ...SIZES,
  run: (node, sizes) => run(node, sizes, {}),
};

export const overlayTasks: Dimension = {
  name: 'overlay-tasks',
  title: 'Tasks on an overlay, with a port',
  ...SIZES,
  async *run(node, sizes) {
    await createNetwork(node, 'overlay');
    yield* run(node, sizes, { network: 'overlay', ports: [8080] });
  },
};
