import { inParallel } from '../../lifecycle/pool.ts';
import type { Dimension, Point } from '../dimension.ts';
import type { SweepNode } from '../node.ts';
import { createNetwork, range, rollService, startService } from '../services.ts';

/** The service whose updates show what an endpoint change costs next to the other objects. */
const PROBE = { name: 'probe', replicas: 10, network: 'shared', ports: [8080] };
const FIRST_PORT = 10_000;

interface Growth {
  readonly unit: string;
  /** How many objects are added concurrently. */
  readonly parallelism: number;
  readonly add: (node: SweepNode, index: number) => Promise<void>;
}

/**
 * Adds objects until each size is reached. It reports the cost of the objects that were added since the previous size,
 * and the cost of updating an unrelated service at that size.
 */
function grow({ unit, parallelism, add }: Growth): Dimension['run'] {
  return async function* (node, sizes): AsyncGenerator<Point> {
    await createNetwork(node, PROBE.network);
    await startService(node, PROBE);
    await node.measure(() => rollService(node, PROBE.name));
    let count = 0;
    for (const size of sizes) {
      const added = range(count, size);
      count = size;
      const addMs = await node.measure(() => inParallel(added, parallelism, (index) => add(node, index)));
      yield { series: `add, per ${unit}`, size, cpuMs: addMs / added.length };
      const updateMs = await node.measure(() => rollService(node, PROBE.name));
      yield { series: 'update, per task', size, cpuMs: updateMs / PROBE.replicas };
    }
  };
}

/** Each network has one task, because a node sets up only the networks that it uses. */
export const networks: Dimension = {
  name: 'networks',
  title: 'Networks on the node',
  sizes: [10, 30, 100],
  quickSizes: [3, 10],
  run: grow({
    unit: 'network',
    parallelism: 5,
    add: async (node, index) => {
      await createNetwork(node, `network-${index}`);
      await startService(node, { name: `service-${index}`, replicas: 1, network: `network-${index}` });
    },
  }),
};

/** Every twentieth service runs a task on the node. The others have only a VIP. */
export const services: Dimension = {
  name: 'services',
  title: 'Services on one network',
  sizes: [100, 300, 1000],
  quickSizes: [20, 60],
  run: grow({
    unit: 'service',
    parallelism: 2,
    add: (node, index) =>
      startService(node, { name: `service-${index}`, replicas: index % 20 === 0 ? 1 : 0, network: PROBE.network }),
  }),
};

/** Each port belongs to its own service. Every twentieth service runs a task on the node. */
export const ports: Dimension = {
  name: 'ports',
  title: 'Published ports',
  sizes: [60, 200, 600],
  quickSizes: [20, 60],
  run: grow({
    unit: 'port',
    parallelism: 2,
    add: (node, index) =>
      startService(node, { name: `service-${index}`, replicas: index % 20 === 0 ? 1 : 0, ports: [FIRST_PORT + index] }),
  }),
};
