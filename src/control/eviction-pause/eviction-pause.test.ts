import { expect, test } from 'vitest';
import { globalWeb, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { acceptSwarmSpec, type NodeId } from '../../model/index.ts';

/** Nodes with a task each; the first so many vanish at once, as their managers tell with the first of them. */
function vanishing(nodes: number, gone: number, world = new World()) {
  const ids = world.addNodes(nodes).map(({ ID }) => ID);
  const { ID } = world.createService({ ...web(nodes), Labels: {} });
  world.run(10);
  const lost = ids.slice(0, gone);
  for (const id of lost) world.agents.powerOff(id);
  world.transcript();
  const lose = (id: NodeId | undefined) => {
    if (id !== undefined) world.setState(id, 'down', { By: 'manager' as NodeId, With: gone });
  };
  return { world, lost, lose, service: ID };
}

test('one node of many is replaced at once', () => {
  const { world, lost, lose } = vanishing(9, 1);
  lose(lost[0]);
  world.run(1);
  expect(world.transcript()).toContainEqual(expect.stringMatching(/created/));
});

test('of more than a third that vanish together nothing is replaced for half a minute, from the first on', () => {
  const { world, lost, lose, service } = vanishing(9, 4);
  lose(lost[0]);
  world.run(1);
  for (const id of lost.slice(1)) lose(id);
  world.run(28);
  expect(world.transcript()).toEqual([]);
  expect(world.view.cluster()?.Internal.Brake).toMatchObject({ Lost: 4, Of: 9 });
  world.run(10);
  expect(world.running(service).filter(({ NodeID }) => NodeID === undefined || !lost.includes(NodeID))).toHaveLength(9);
});

test.each([0, 5, 120])('the settings of the swarm say for how long: %i s', (seconds) => {
  const world = new World();
  world.changeSettings({ Labels: { 'ruche.eviction.pause': `${seconds}s` } });
  const { lost, lose } = vanishing(9, 4, world);
  for (const id of lost) lose(id);
  world.run(Math.max(0, seconds - 1));
  if (seconds > 0) expect(world.transcript()).toEqual([]);
  world.run(2);
  expect(world.transcript().filter((line) => line.includes('created'))).toHaveLength(4);
});

test.each([
  [{ 'ruche.eviction.pause': 'a while' }, 'ruche.eviction.pause'],
  [{ 'ruche.break.hold': '5s' }, 'ruche.break.hold'],
])('settings with the labels %j are refused', (Labels, named) => {
  expect(() => acceptSwarmSpec({ Name: 'default', Labels })).toThrow(named);
});

test('nodes that are back in time run on what they had', () => {
  const { world, lost, lose } = vanishing(9, 4);
  for (const id of lost) lose(id);
  world.run(20);
  for (const id of lost) {
    world.agents.powerOn(id);
    world.setState(id, 'ready');
  }
  world.run(60);
  expect(world.transcript().filter((line) => line.includes('created'))).toEqual([]);
});

test('what vanishes again after the brake was on is held again, the same is not', () => {
  const { world, lost, lose } = vanishing(9, 4);
  for (const id of lost) lose(id);
  world.run(31);
  const first = world.view.cluster()?.Internal.Brake;
  expect(world.transcript()).not.toEqual([]);
  world.run(60);
  expect(world.view.cluster()?.Internal.Brake).toEqual(first);
});

test('two of three nodes are replaced at once, and three of ten', () => {
  for (const [nodes, gone] of [
    [3, 2],
    [10, 3],
  ] as const) {
    const { world, lost, lose } = vanishing(nodes, gone);
    for (const id of lost) lose(id);
    world.run(1);
    expect(world.view.cluster()?.Internal.Brake).toBeUndefined();
  }
});

test('a task that did not run yet when its node was lost is replaced at once', () => {
  const world = new World();
  world.agents.behave('web:1', { prepareMs: 60_000 });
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
])('a task of a %s service that may be unreachable for a while is left that long', (_mode, spec) => {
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
