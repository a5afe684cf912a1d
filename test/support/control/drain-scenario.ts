import { assert } from '../../../src/base/index.ts';
import type { NodeId, ServiceId, ServiceSpec, Task } from '../../../src/model/index.ts';
import { World } from './world.ts';

/** Returns spec fields that make tasks on a drained node keep running until their replacements run. */
export const startFirstDrain = (overrides: Partial<ServiceSpec> = {}): Partial<ServiceSpec> => ({
  ...overrides,
  Labels: { 'ruche.drain.order': 'start-first', ...overrides.Labels },
});

export interface DrainScenario {
  readonly world: World;
  readonly ID: ServiceId;
  /** `from` is the node of the task in slot 1, and `to` is the other node. */
  readonly from: NodeId;
  readonly to: NodeId;
}

/** Creates a service that has run for five seconds on two nodes, and clears the transcript. */
export function drainScenario(spec: ServiceSpec): DrainScenario {
  const world = new World();
  const nodes = world.addNodes(2);
  const { ID } = world.createService(spec);
  world.run(5);
  world.transcript();
  const from = only(world.live(ID).filter(({ Slot }) => Slot === 1)).NodeID;
  const to = nodes.find((node) => node.ID !== from);
  assert(from !== undefined && to !== undefined, 'the task in slot 1 must be assigned to a node');
  return { world, ID, from, to: to.ID };
}

export function only(tasks: readonly Task[]): Task {
  const [task] = tasks;
  assert(task !== undefined && tasks.length === 1, 'expected exactly one task', { tasks: tasks.length });
  return task;
}

/** The expected transcript for a single replica whose node is drained at 5 s. */
export const migrationTranscript = [
  '5 web.1.b created, desired running',
  '6 web.1.b running',
  '6 web.1.a desired shutdown',
  '7 web.1.a shutdown',
];
