import { expect, test } from 'vitest';
import { globalWeb, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { NodeId, ServiceSpec } from '../../../model/index.ts';
import { countsTowardConvergence, selectTasks } from './tasks.ts';

function setup(spec: ServiceSpec) {
  const world = new World();
  const [lost, other] = [world.addNode().ID, world.addNode().ID];
  const { ID } = world.createService(spec);
  world.run(5);
  const counted = () => world.tasks(ID).filter((task) => countsTowardConvergence(world.view, task));
  return { world, ID, lost, other, counted };
}

test.each<[string, (world: World, node: NodeId) => void]>([
  ['is down', (world, node) => world.loseNode(node)],
  ['is drained', (world, node) => world.setAvailability(node, 'drain')],
  ['was removed', (world, node) => world.removeNode(node)],
  [
    'no longer meets the constraints',
    (world, id) => world.changeNode(id, (node) => ({ ...node, Spec: { ...node.Spec, Labels: { off: 'yes' } } })),
  ],
])('a global service converges without a node that %s', (_name, change) => {
  const { world, lost, other, counted } = setup(
    globalWeb({ TaskTemplate: { Placement: { Constraints: ['node.labels.off!=yes'] } } }),
  );
  expect(counted()).toHaveLength(2);
  change(world, lost);
  world.run(10);
  expect(counted().map(({ NodeID }) => NodeID)).toEqual([other]);
});

test('a global service waits for a node on which its task fails', () => {
  const { world, ID, lost, counted } = setup(globalWeb({ TaskTemplate: { RestartPolicy: { Condition: 'none' } } }));
  for (const task of world.live(ID)) if (task.NodeID === lost) world.agents.exit(task, 1);
  world.run(10);
  expect(counted()).toHaveLength(2);
});

test('a paused node counts only while its global task runs, because the task is not replaced there', () => {
  const { world, ID, lost, other, counted } = setup(globalWeb());
  world.setAvailability(lost, 'pause');
  world.run(10);
  expect(counted()).toHaveLength(2);
  for (const task of world.live(ID)) if (task.NodeID === lost) world.agents.exit(task, 1);
  world.run(10);
  expect(counted().map(({ NodeID }) => NodeID)).toEqual([other]);
});

test('the stopped tasks of a replicated service count, as in Swarm', () => {
  const { world, ID, lost, counted } = setup(web(2));
  world.setAvailability(lost, 'drain');
  world.run(10);
  expect(counted()).toEqual(world.tasks(ID));
});

test('a filtered list reads only the tasks of the selected stack, services, nodes or IDs', () => {
  const world = new World();
  const nodes = world.addNodes(4).map(({ ID }) => ID);
  const { ID } = world.createService(web(4, { Labels: { stack: 'shop' } }));
  world.createService(web(8, { Name: 'other', Labels: { stack: 'blog' } }));
  world.run(5);
  const select = (filters: Readonly<Record<string, readonly string[]>>) => {
    const { tasks, matches } = selectTasks(world.view, new Map(Object.entries(filters)));
    const read = [...tasks];
    return { read: read.length, listed: read.filter((task) => matches(world.view, task)).length };
  };
  const taskId = world.assignedTask(ID).ID;
  expect(select({ label: ['stack=shop'] })).toEqual({ read: 4, listed: 4 });
  expect(select({ service: [ID, 'web'] })).toEqual({ read: 4, listed: 4 });
  expect(select({ node: nodes.slice(0, 2) })).toEqual({ read: 6, listed: 6 });
  expect(select({ node: nodes.slice(0, 1), service: [ID] })).toEqual({ read: 3, listed: 1 });
  expect(select({ id: [taskId, taskId.slice(0, 12)] })).toEqual({ read: 1, listed: 1 });
});
