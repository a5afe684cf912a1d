import { expect, test } from 'vitest';
import { globalWeb, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { NodeId, ServiceSpec } from '../../model/index.ts';
import { countsTowardConvergence } from './tasks.ts';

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
