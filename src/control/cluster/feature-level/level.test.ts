import { expect, test } from 'vitest';
import { World } from '../../../../test/support/control/world.ts';
import { featureLevels, HOLD_LABEL, type Node, type NodeId } from '../../../model/index.ts';

/** The level at which the clusters of these tests start. */
const OLD = featureLevels.OldestLevel;

/** Makes a node report a version that supports the given range of feature levels. */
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

function createCluster(
  managers: number,
  workers: number,
): { world: World; managers: readonly Node[]; workers: readonly Node[] } {
  const world = new World();
  world.setFeatureLevel(OLD);
  return { world, managers: world.addNodes(managers, { role: 'manager' }), workers: world.addNodes(workers) };
}

test('raises the level when the last node is upgraded, and records the version that supports it', () => {
  const { world, managers, workers } = createCluster(3, 2);
  for (const node of [...managers, ...workers].slice(0, -1)) install(world, node, '0.5.0', [OLD, OLD + 1]);
  expect(levelOf(world)).toEqual([OLD, undefined]);
  install(world, workers[1] as Node, '0.5.1', [OLD, OLD + 1]);
  expect(levelOf(world)).toEqual([OLD + 1, '0.5.0']);
});

test('a down manager blocks the level from rising, but a down worker does not', () => {
  const { world, managers, workers } = createCluster(3, 1);
  const [first, second, third] = managers as [Node, Node, Node];
  const [worker] = workers as [Node];
  for (const node of [first, second]) install(world, node, '0.5.0', [OLD, OLD + 1]);
  for (const { ID } of [third, worker]) world.setState(ID, 'down');
  world.run(0);
  expect(levelOf(world)).toEqual([OLD, undefined]);
  world.removeNode(third.ID);
  world.run(0);
  expect(levelOf(world)).toEqual([OLD + 1, '0.5.0']);
});

test('raises the level to the highest that all nodes support, and never lowers it', () => {
  const { world, managers } = createCluster(2, 0);
  const [first, second] = managers as [Node, Node];
  install(world, first, '0.8.0', [OLD + 1, OLD + 4]);
  install(world, second, '0.6.0', [OLD, OLD + 2]);
  expect(levelOf(world)).toEqual([OLD + 2, '0.6.0']);
  install(world, second, '0.4.0', [OLD, OLD]);
  expect(levelOf(world)).toEqual([OLD + 2, '0.6.0']);
});

test('a new leader determines the supported levels from the store', () => {
  const { world, managers } = createCluster(2, 0);
  const [first, second] = managers as [Node, Node];
  install(world, first, '0.5.0', [OLD, OLD + 1]);
  world.changeLeader();
  install(world, second, '0.5.0', [OLD, OLD + 1]);
  expect(levelOf(world)).toEqual([OLD + 1, '0.5.0']);
});

test('does not raise the level if a manager is downgraded concurrently', () => {
  const { world, managers } = createCluster(2, 0);
  const [first, second] = managers as [Node, Node];
  install(world, first, '0.5.0', [OLD, OLD + 1]);
  const node = world.node(second.ID);
  const Ruche = { Version: '0.5.0', OldestLevel: OLD, NewestLevel: OLD + 1 };
  world.changeNode(second.ID, () => ({ ...node, Description: { Internal: { Ruche } } }));
  const decided = world.decide();
  expect(decided).toHaveLength(1);
  // The manager's own version report commits first.
  world.changeNode(second.ID, () => node);
  world.apply(decided);
  expect(world.dropped).toBe(1);
  world.run(1);
  expect(levelOf(world)).toEqual([OLD, undefined]);
});

function setHold(world: World, value: string): void {
  const cluster = world.view.cluster() ?? expect.unreachable('no cluster');
  const object = { ...cluster, Spec: { ...cluster.Spec, Labels: { [HOLD_LABEL]: value } } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object }] }]);
  world.run(0);
}

test('keeps a held level across a change of leader, and raises it when the hold ends', () => {
  const { world, managers, workers } = createCluster(3, 1);
  setHold(world, 'true');
  for (const node of [...managers, ...workers]) install(world, node, '0.6.0', [OLD, OLD + 1]);
  world.changeLeader();
  world.run(0);
  expect(levelOf(world)).toEqual([OLD, undefined]);
  setHold(world, 'false');
  expect(levelOf(world)).toEqual([OLD + 1, '0.6.0']);
});

test('raises the level of version 0.5 although it is held, and no node has reported a later version', () => {
  const { world, managers } = createCluster(2, 0);
  for (const node of managers) install(world, node, '0.5.0', [4, 4]);
  setHold(world, 'true');
  world.setFeatureLevel(4);
  world.changeLeader();
  world.run(0);
  expect(levelOf(world)).toEqual([OLD, '0.7.0']);
});
