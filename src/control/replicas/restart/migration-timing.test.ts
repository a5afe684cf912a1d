import { expect, test } from 'vitest';
import {
  drainScenario,
  migrationTranscript,
  only,
  startFirstDrain,
} from '../../../../test/support/control/drain-scenario.ts';
import { toImageWith, web } from '../../../../test/support/control/specs.ts';
import { assert } from '../../../base/index.ts';

// Found by the simulator, seed 77.
test.each(['with', 'without'])(
  'keeps a draining task running if its down node returns before the decision commits, %s a replacement starting',
  (variant) => {
    const { world, from } = drainScenario(web(1, startFirstDrain()));
    if (variant === 'with') {
      world.setAvailability(from, 'drain');
      world.run(0.5);
    }
    world.setState(from, 'down');
    world.setAvailability(from, 'drain');
    const decidedWhenLost = world.decide();
    world.setState(from, 'ready');
    world.apply(decidedWhenLost);
    world.run(10);
    expect(world.transcript()).toEqual(migrationTranscript);
  },
);

// Found by the simulator, seed 611.
test('keeps the task if its node is reactivated while down and returns before the decision commits', () => {
  const { world, ID, from } = drainScenario(web(1, startFirstDrain()));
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

test.each(['drained', 'lost'])(
  "keeps one task running if the replacement's node is %s as soon as the replacement runs",
  (how) => {
    const { world, ID, from } = drainScenario(web(1, startFirstDrain()));
    const nodes = [...world.view.list('node'), world.addNode()].map((node) => node.ID);
    world.setAvailability(from, 'drain');
    world.run(0.9);
    world.clock.advance(200);
    const next = world.running(ID).find(({ NodeID }) => NodeID !== from)?.NodeID;
    assert(next !== undefined, 'the replacement must be running and not yet reconciled');
    if (how === 'drained') world.setAvailability(next, 'drain');
    else world.setState(next, 'down');
    const lost = how === 'lost' ? next : undefined;
    for (let step = 0; step < 100; step++) {
      world.run(0.1);
      const up = world.running(ID).filter(({ DesiredState, NodeID }) => DesiredState === 'running' && NodeID !== lost);
      expect(up, `after ${step} steps`).not.toEqual([]);
    }
    expect(nodes.filter((id) => id !== from && id !== next)).toEqual([only(world.live(ID)).NodeID]);
  },
);

test('stops a drained task at the drain timeout even if its slot is in a start-first update', () => {
  const { world, ID, from } = drainScenario(web(1, startFirstDrain({ Labels: { 'ruche.drain.timeout': '20s' } })));
  world.agents.setBehavior('web:2', { prepareMs: 1_000_000 });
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

test("keeps one task if its node is reactivated just as the replacement's node is lost", () => {
  const { world, ID, from } = drainScenario(web(1, startFirstDrain()));
  world.addNode();
  world.setAvailability(from, 'drain');
  world.run(0.5);
  const next = world.live(ID).find(({ NodeID }) => NodeID !== from)?.NodeID;
  assert(next !== undefined, 'the replacement must be starting');
  world.setAvailability(from, 'active');
  world.setState(next, 'down');
  world.run(20);
  expect(only(world.live(ID)).NodeID).toBe(from);
});
