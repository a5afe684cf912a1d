import { assert } from '../../../src/base/index.ts';
import type { NodeId, ServiceId, ServiceSpec, Task } from '../../../src/model/index.ts';
import { World } from './world.ts';

/** A spec whose tasks leave a drained node once they are replaced. */
export const later = (more: Partial<ServiceSpec> = {}): Partial<ServiceSpec> => ({
  ...more,
  Labels: { 'ruche.drain.order': 'start-first', ...more.Labels },
});

export interface Scene {
  readonly world: World;
  readonly ID: ServiceId;
  /** The node of the task in slot 1, and the other. */
  readonly from: NodeId;
  readonly to: NodeId;
}

/** A service that has run for five seconds on two nodes; what happened until then is not in the transcript. */
export function scene(spec: ServiceSpec): Scene {
  const world = new World();
  const nodes = world.addNodes(2);
  const { ID } = world.createService(spec);
  world.run(5);
  world.transcript();
  const from = only(world.live(ID).filter(({ Slot }) => Slot === 1)).NodeID;
  const to = nodes.find((node) => node.ID !== from);
  assert(from !== undefined && to !== undefined, 'slot 1 is placed');
  return { world, ID, from, to: to.ID };
}

export function only(tasks: readonly Task[]): Task {
  const [task] = tasks;
  assert(task !== undefined && tasks.length === 1, 'one task', { tasks: tasks.length });
  return task;
}

/** One replica on a node that is drained at 5 s. */
export const handedOver = [
  '5 web.1.b created, desired running',
  '6 web.1.b running',
  '6 web.1.a desired shutdown',
  '7 web.1.a shutdown',
];
