import { expect, test } from 'vitest';
import { World } from '../../../test/support/control/world.ts';
import type { Node, NodeId } from '../../model/index.ts';

/** A node that runs a version which can take part in these levels. */
function install(
  world: World,
  { ID }: { readonly ID: NodeId },
  Version: string,
  levels: readonly [number, number],
): void {
  const [OldestLevel, NewestLevel] = levels;
  world.changeNode(ID, (node) => ({
    ...node,
    Description: { ...node.Description, Internal: { Ruche: { Version, OldestLevel, NewestLevel } } },
  }));
  world.run(0);
}

const levelOf = (world: World) => {
  const { FeatureLevel, FeatureVersion } = world.view.cluster()?.Internal ?? expect.unreachable('no cluster');
  return [FeatureLevel, FeatureVersion];
};

function clusterOf(
  managers: number,
  workers: number,
): { world: World; managers: readonly Node[]; workers: readonly Node[] } {
  const world = new World();
  return { world, managers: world.addNodes(managers, { role: 'manager' }), workers: world.addNodes(workers) };
}

test('the level rises once the last node runs a version that can do more, and says which one that is', () => {
  const { world, managers, workers } = clusterOf(3, 2);
  for (const node of [...managers, ...workers].slice(0, -1)) install(world, node, '0.2.0', [1, 2]);
  expect(levelOf(world)).toEqual([1, undefined]);
  install(world, workers[1] as Node, '0.2.1', [1, 2]);
  expect(levelOf(world)).toEqual([2, '0.2.0']);
});

test('a manager that is down holds the level back, a worker that is down does not', () => {
  const { world, managers, workers } = clusterOf(3, 1);
  const [first, second, third] = managers as [Node, Node, Node];
  const [worker] = workers as [Node];
  for (const node of [first, second]) install(world, node, '0.2.0', [1, 2]);
  for (const { ID } of [third, worker]) world.setState(ID, 'down');
  world.run(0);
  expect(levelOf(world)).toEqual([1, undefined]);
  world.removeNode(third.ID);
  world.run(0);
  expect(levelOf(world)).toEqual([2, '0.2.0']);
});

test('it goes as far as all can, and never back', () => {
  const { world, managers } = clusterOf(2, 0);
  const [first, second] = managers as [Node, Node];
  install(world, first, '0.5.0', [2, 5]);
  install(world, second, '0.3.0', [1, 3]);
  expect(levelOf(world)).toEqual([3, '0.3.0']);
  install(world, second, '0.1.0', [1, 1]);
  expect(levelOf(world)).toEqual([3, '0.3.0']);
});

test('a new leader knows by the store alone who can do what', () => {
  const { world, managers } = clusterOf(2, 0);
  const [first, second] = managers as [Node, Node];
  install(world, first, '0.2.0', [1, 2]);
  world.changeLeader();
  install(world, second, '0.2.0', [1, 2]);
  expect(levelOf(world)).toEqual([2, '0.2.0']);
});

test('a manager that is started with an older version in that moment keeps the level from rising', () => {
  const { world, managers } = clusterOf(2, 0);
  const [first, second] = managers as [Node, Node];
  install(world, first, '0.2.0', [1, 2]);
  const node = world.node(second.ID);
  const Ruche = { Version: '0.2.0', OldestLevel: 1, NewestLevel: 2 };
  world.changeNode(second.ID, () => ({ ...node, Description: { Internal: { Ruche } } }));
  const decided = world.decide();
  expect(decided).toHaveLength(1);
  // Its own word comes first in the log.
  world.changeNode(second.ID, () => node);
  world.apply(decided);
  expect(world.dropped).toBe(1);
  world.run(1);
  expect(levelOf(world)).toEqual([1, undefined]);
});
