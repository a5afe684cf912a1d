import { expect, test } from 'vitest';
import { handedOver, later, only, scene } from '../../../test/support/control/drain-scenario.ts';
import { toImageWith, web } from '../../../test/support/control/specs.ts';
import { assert } from '../../base/index.ts';

// Found by the simulator, seed 77.
test.each([
  'with',
  'without',
])('its node back in the moment it was lost, %s a replacement under way, it runs on', (has) => {
  const { world, from } = scene(web(1, later()));
  if (has === 'with') {
    world.setAvailability(from, 'drain');
    world.run(0.5);
  }
  world.setState(from, 'down');
  world.setAvailability(from, 'drain');
  const decidedWhenLost = world.decide();
  world.setState(from, 'ready');
  world.apply(decidedWhenLost);
  world.run(10);
  expect(world.transcript()).toEqual(handedOver);
});

// Found by the simulator, seed 611.
test('taken back while it was lost, and there again in that moment, its node keeps the task', () => {
  const { world, ID, from } = scene(web(1, later()));
  world.setAvailability(from, 'drain');
  world.settle();
  world.setState(from, 'down');
  world.setAvailability(from, 'active');
  const decidedWhenLost = world.decide();
  world.setState(from, 'ready');
  world.apply(decidedWhenLost);
  world.run(10);
  expect(only(world.running(ID)).NodeID).toBe(from);
  expect(world.transcript()).toEqual([
    '5 web.1.b created, desired running',
    '5 web.1.b desired shutdown',
    '5 web.1.b shutdown',
  ]);
});

test.each([
  'drained',
  'lost',
])('when the node of the replacement is %s as soon as that runs, one of the slot stays', (how) => {
  const { world, ID, from } = scene(web(1, later()));
  const nodes = [...world.view.list('node'), world.addNode()].map((node) => node.ID);
  world.setAvailability(from, 'drain');
  world.run(0.9);
  world.clock.advance(200);
  const next = world.running(ID).find(({ NodeID }) => NodeID !== from)?.NodeID;
  assert(next !== undefined, 'the replacement runs and nobody has acted on it');
  if (how === 'drained') world.setAvailability(next, 'drain');
  else world.setState(next, 'down');
  const lost = how === 'lost' ? next : undefined;
  for (let step = 0; step < 100; step++) {
    world.run(0.1);
    const up = world.running(ID).filter(({ DesiredState, NodeID }) => DesiredState === 'running' && NodeID !== lost);
    expect(up, `after ${step} steps`).not.toEqual([]);
  }
  expect(nodes.filter((id) => id !== from && id !== next)).toEqual([only(world.live(ID)).NodeID]);
});

test('a task whose slot was in another hand-over when its node was drained leaves when its time is over', () => {
  const { world, ID, from } = scene(web(1, later({ Labels: { 'ruche.drain.timeout': '20s' } })));
  world.agents.behave('web:2', { prepareMs: 1_000_000 });
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first' }));
  world.run(5);
  expect(world.live(ID)).toHaveLength(2);
  world.transcript();
  world.setAvailability(from, 'drain');
  for (let second = 0; second < 30; second++) {
    world.run(1);
    world.changeLeader();
  }
  expect(world.transcript()).toEqual(['30 web.1.a desired shutdown', '31 web.1.a shutdown']);
});

test('when its node is taken back in the moment in which that of its replacement is lost, one of the slot stays', () => {
  const { world, ID, from } = scene(web(1, later()));
  world.addNode();
  world.setAvailability(from, 'drain');
  world.run(0.5);
  const next = world.live(ID).find(({ NodeID }) => NodeID !== from)?.NodeID;
  assert(next !== undefined, 'the replacement is on its way');
  world.setAvailability(from, 'active');
  world.setState(next, 'down');
  world.run(20);
  expect(only(world.live(ID)).NodeID).toBe(from);
});
