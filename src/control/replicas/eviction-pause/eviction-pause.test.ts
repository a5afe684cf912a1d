import { expect, test } from 'vitest';
import { globalWeb, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { acceptSwarmSpec, type NodeId } from '../../../model/index.ts';

/**
 * Creates nodes with one task each and powers off the first `lostCount`. The manager reports that count with each node
 * that it marks down.
 */
function setupNodeLoss(nodes: number, lostCount: number, world = new World()) {
  const ids = world.addNodes(nodes).map(({ ID }) => ID);
  const { ID } = world.createService({ ...web(nodes), Labels: {} });
  world.run(10);
  const lost = ids.slice(0, lostCount);
  for (const id of lost) world.agents.powerOff(id);
  world.transcript();
  const lose = (id: NodeId | undefined) => {
    if (id !== undefined) world.setState(id, 'down', { By: 'manager' as NodeId, LostCount: lostCount });
  };
  return { world, lost, lose, service: ID };
}

test('replaces the task of a single lost node immediately', () => {
  const { world, lost, lose } = setupNodeLoss(9, 1);
  lose(lost[0]);
  world.run(1);
  expect(world.transcript()).toContainEqual(expect.stringMatching(/created/));
});

test('pauses eviction for 30 s from the first failure when more than a third of the nodes are lost together', () => {
  const { world, lost, lose, service } = setupNodeLoss(9, 4);
  lose(lost[0]);
  world.run(1);
  for (const id of lost.slice(1)) lose(id);
  world.run(28);
  expect(world.transcript()).toEqual([]);
  expect(world.view.cluster()?.Internal.EvictionPause).toMatchObject({ Lost: 4, Total: 9 });
  world.run(10);
  expect(world.running(service).filter(({ NodeID }) => NodeID === undefined || !lost.includes(NodeID))).toHaveLength(9);
});

test.each([0, 5, 120])('takes the pause duration from the swarm settings: %i s', (seconds) => {
  const world = new World();
  world.changeSettings({ Labels: { 'ruche.eviction.pause': `${seconds}s` } });
  const { lost, lose } = setupNodeLoss(9, 4, world);
  for (const id of lost) lose(id);
  world.run(Math.max(0, seconds - 1));
  if (seconds > 0) expect(world.transcript()).toEqual([]);
  world.run(2);
  expect(world.transcript().filter((line) => line.includes('created'))).toHaveLength(4);
});

test.each([
  [{ 'ruche.eviction.pause': 'a while' }, 'ruche.eviction.pause'],
  [{ 'ruche.break.hold': '5s' }, 'ruche.break.hold'],
])('rejects swarm settings with the labels %j', (Labels, named) => {
  expect(() => acceptSwarmSpec({ Name: 'default', Labels })).toThrow(named);
});

test('nodes that return during the pause keep their tasks', () => {
  const { world, lost, lose } = setupNodeLoss(9, 4);
  for (const id of lost) lose(id);
  world.run(20);
  for (const id of lost) {
    world.agents.powerOn(id);
    world.setState(id, 'ready');
  }
  world.run(60);
  expect(world.transcript().filter((line) => line.includes('created'))).toEqual([]);
});

test('does not pause again for the same lost nodes', () => {
  const { world, lost, lose } = setupNodeLoss(9, 4);
  for (const id of lost) lose(id);
  world.run(31);
  const first = world.view.cluster()?.Internal.EvictionPause;
  expect(world.transcript()).not.toEqual([]);
  world.run(60);
  expect(world.view.cluster()?.Internal.EvictionPause).toEqual(first);
});

test('does not pause for two of three nodes, or for three of ten', () => {
  for (const [nodes, lostCount] of [
    [3, 2],
    [10, 3],
  ] as const) {
    const { world, lost, lose } = setupNodeLoss(nodes, lostCount);
    for (const id of lost) lose(id);
    world.run(1);
    expect(world.view.cluster()?.Internal.EvictionPause).toBeUndefined();
  }
});

test('immediately replaces a task that was not running yet when its node was lost', () => {
  const world = new World();
  world.agents.setBehavior('web:1', { prepareMs: 60_000 });
  const [node] = world.addNodes(1);
  world.createService({ ...web(1), Labels: { 'ruche.unreachable.timeout': '20s' } });
  world.run(5);
  world.transcript();
  world.setState(node?.ID ?? ('' as NodeId), 'down');
  world.run(1);
  expect(world.transcript()[0]).toMatch(/^\d+ web\.\S+ desired shutdown$/);
});

test.each([
  ['replicated', web(1)],
  ['global', globalWeb()],
])('keeps a task of a %s service on a down node until its unreachable timeout expires', (_mode, spec) => {
  const world = new World();
  const [node] = world.addNodes(1);
  const id = node?.ID ?? ('' as NodeId);
  world.createService({ ...spec, Labels: { 'ruche.unreachable.timeout': '20s' } });
  world.run(10);
  world.agents.powerOff(id);
  world.transcript();
  world.setState(id, 'down');
  world.run(19);
  expect(world.transcript()).toEqual([]);
  world.run(2);
  expect(world.transcript()[0]).toMatch(/^\d+ web\.\S+ desired shutdown$/);
});
