// @slow

import { expect, test } from 'vitest';
import {
  drainScenario,
  migrationTranscript,
  only,
  startFirstDrain,
} from '../../../../test/support/control/drain-scenario.ts';
import { toImage, toImageWith, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { Node, ServiceSpec } from '../../../model/index.ts';

test.each([
  ['the drain order label', web(1, startFirstDrain())],
  ['the update order', web(1, { UpdateConfig: { Order: 'start-first' } })],
])(
  'stops a drained task only after its replacement runs when %s is start-first, without an update status',
  (_name, spec) => {
    const { world, ID, from } = drainScenario(spec);
    world.setAvailability(from, 'drain');
    world.run(10);
    expect(world.transcript()).toEqual(migrationTranscript);
    expect(world.service(ID).UpdateStatus).toBeUndefined();
  },
);

test('the drain order label overrides the update order', () => {
  const Labels = { 'ruche.drain.order': 'stop-first' };
  const { world, from } = drainScenario(web(1, { UpdateConfig: { Order: 'start-first' }, Labels }));
  world.setAvailability(from, 'drain');
  world.run(10);
  expect(world.transcript()[0]).toBe('5 web.1.a desired shutdown');
});

test('migrates the same way when the leader changes at every step', () => {
  const { world, from } = drainScenario(web(1, startFirstDrain()));
  world.setAvailability(from, 'drain');
  for (let step = 0; step < 100; step++) {
    world.changeLeader();
    world.run(0.1);
  }
  expect(world.transcript()).toEqual(migrationTranscript);
});

test('keeps the task running and reports why while its replacement is unschedulable, then migrates it', () => {
  const Resources = { Reservations: { NanoCPUs: 3e9 } };
  const { world, ID, from, to } = drainScenario(web(2, startFirstDrain({ TaskTemplate: { Resources } })));
  world.setAvailability(from, 'drain');
  world.run(60);
  const old = only(world.running(ID).filter(({ NodeID }) => NodeID === from));
  const waiting = only(world.live(ID).filter(({ NodeID }) => NodeID === undefined));
  expect(old.Status).toMatchObject({
    State: 'running',
    Message: 'draining: stopping once the replacement task is running',
    Err: `drain is blocked: task ${waiting.ID}: ${waiting.Status.Err}`,
  });
  expect(waiting.Status.Err).toContain('insufficient resources on 1 node');
  expect(old.Internal.AppliedAt).toBe(world.tasks(ID)[0]?.Internal.AppliedAt);
  world.addNode();
  world.run(10);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).not.toContain(from);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toContain(to);
  expect(world.live(ID)).toHaveLength(2);
});

test.each([
  ['ten minutes by default', startFirstDrain(), 605],
  ['for the duration in the label', startFirstDrain({ Labels: { 'ruche.drain.timeout': '20s' } }), 25],
  ['no time if the label is 0', startFirstDrain({ Labels: { 'ruche.drain.timeout': '0' } }), 5],
])('a drain waits %s', (_name, overrides, end) => {
  const { world, ID, from } = drainScenario(
    web(2, { ...overrides, TaskTemplate: { Resources: { Reservations: { NanoCPUs: 3e9 } } } }),
  );
  world.setAvailability(from, 'drain');
  for (let second = 5; second < end - 1; second++) {
    world.run(1);
    world.changeLeader();
  }
  if (end > 5) expect(world.running(ID)).toHaveLength(2);
  world.run(3);
  expect(world.running(ID)).toHaveLength(1);
  expect(world.transcript().filter((line) => line.includes('desired shutdown'))).toEqual([
    `${end} web.1.a desired shutdown`,
  ]);
  expect(world.live(ID).map(({ Slot }) => Slot)).toEqual([1, 2]);
});

const pinned: ReadonlyArray<readonly [string, (node: Node) => Partial<ServiceSpec>]> = [
  [
    'a fixed host port',
    () => ({ EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' }] } }),
  ],
  ['its node by ID', ({ ID }) => ({ TaskTemplate: { Placement: { Constraints: [`node.id == ${ID}`] } } })],
  ['its node by hostname', () => ({ TaskTemplate: { Placement: { Constraints: ['node.hostname==host1'] } } })],
];

test.each(pinned)('uses stop-first for a task that requires %s', (_name, overrides) => {
  const world = new World();
  const node = world.addNode();
  const { ID } = world.createService(web(1, startFirstDrain(overrides(node))));
  world.run(5);
  world.addNode();
  world.transcript();
  world.setAvailability(node.ID, 'drain');
  world.run(5);
  expect(world.transcript().slice(0, 3)).toEqual([
    '5 web.1.a desired shutdown',
    '5 web.1.b created, desired ready',
    '6 web.1.a shutdown',
  ]);
  expect(world.live(ID)).toHaveLength(1);
});

test('uses stop-first for a task that is not running yet', () => {
  const { world, ID, from } = drainScenario(web(1, startFirstDrain()));
  world.agents.setBehavior('web:2', { prepareMs: 60_000 });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1 }));
  world.run(5);
  const preparing = only(world.live(ID));
  world.transcript();
  world.setAvailability(preparing.NodeID ?? from, 'drain');
  world.settle();
  expect(world.transcript()[0]).toMatch(/ web\.1\.b desired shutdown$/);
});

test('keeps the task and stops its replacement if the node is reactivated in time', () => {
  const { world, ID, from } = drainScenario(web(1, startFirstDrain()));
  world.setAvailability(from, 'drain');
  world.run(0.5);
  world.setAvailability(from, 'active');
  world.run(10);
  expect(world.transcript().filter((line) => line.includes('web.1.a'))).toEqual([]);
  const task = only(world.running(ID));
  expect(task.NodeID).toBe(from);
  expect(task.Status).toMatchObject({ Message: 'started' });
  expect(task.Status.Err).toBeUndefined();
  expect(task.Internal.LeaveBy).toBeUndefined();
  expect(world.live(ID)).toHaveLength(1);
});

test('gives the slot to the starting replacement if the drained node is lost', () => {
  const { world, ID, from } = drainScenario(web(1, startFirstDrain()));
  world.setAvailability(from, 'drain');
  world.run(0.5);
  world.agents.powerOff(from);
  world.setState(from, 'down');
  world.run(10);
  expect(world.transcript().filter((line) => line.includes('created'))).toEqual(['5 web.1.b created, desired running']);
  expect(world.live(ID)).toHaveLength(1);
});

test('creates no third task if the migrating task fails', () => {
  const { world, ID, from } = drainScenario(web(1, startFirstDrain()));
  world.setAvailability(from, 'drain');
  world.run(0.5);
  world.agents.exit(only(world.running(ID)), 1);
  world.run(10);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['failed', 'running']);
});

test('retries a failing replacement according to the restart policy while the old task keeps running', () => {
  const { world, ID, from } = drainScenario(web(1, startFirstDrain()));
  world.agents.setBehavior('web:1', { missing: true });
  world.setAvailability(from, 'drain');
  world.run(20);
  expect(world.running(ID)).toHaveLength(1);
  const created = world.transcript().filter((line) => line.includes('created'));
  expect(created.length).toBeGreaterThan(2);
  expect(created.length).toBeLessThan(6);
  world.agents.setBehavior('web:1', {});
  world.run(20);
  expect(only(world.live(ID)).NodeID).not.toBe(from);
});

test('never leaves the slot empty when two nodes are drained in sequence', () => {
  const { world, ID, from, to } = drainScenario(web(1, startFirstDrain()));
  const third = world.addNode();
  world.setAvailability(from, 'drain');
  world.run(0.7);
  world.setAvailability(to, 'drain');
  for (let step = 0; step < 100; step++) {
    world.run(0.1);
    expect(world.running(ID).length).toBeGreaterThan(0);
  }
  expect(only(world.live(ID)).NodeID).toBe(third.ID);
});

test('an update during a drain leaves one up-to-date task per slot', () => {
  for (const order of ['stop-first', 'start-first'] as const) {
    const { world, ID, from } = drainScenario(web(2, startFirstDrain({ UpdateConfig: { Order: order } })));
    world.setAvailability(from, 'drain');
    world.run(0.5);
    world.updateService(ID, toImageWith('web:2', { Order: order, Parallelism: 1 }));
    world.run(40);
    expect(world.service(ID).UpdateStatus?.State).toBe('completed');
    const version = world.service(ID).Internal.SpecVersion;
    expect(world.running(ID).map((task) => [task.Slot, task.Internal.SpecVersion])).toEqual([
      [1, version],
      [2, version],
    ]);
    expect(world.running(ID).every(({ NodeID }) => NodeID !== from)).toBe(true);
  }
});

test('a canceled drain during an update leaves one up-to-date task per slot', () => {
  const { world, ID, from } = drainScenario(web(3, startFirstDrain()));
  world.updateService(ID, toImage('web:2'));
  world.run(1.2);
  world.setAvailability(from, 'drain');
  world.run(0.4);
  world.setAvailability(from, 'active');
  world.run(60);
  const version = world.service(ID).Internal.SpecVersion;
  expect(world.live(ID).map((task) => [task.Slot, task.Internal.SpecVersion])).toEqual([
    [1, version],
    [2, version],
    [3, version],
  ]);
  expect(world.live(ID).every(({ Internal }) => Internal.LeaveBy === undefined)).toBe(true);
});

test('handles scaling down during a drain, and then service removal', () => {
  const { world, ID, from } = drainScenario(web(2, startFirstDrain()));
  world.setAvailability(from, 'drain');
  world.run(0.5);
  world.updateService(ID, toReplicas(1));
  world.run(10);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['running']);
  expect(only(world.live(ID)).NodeID).not.toBe(from);
  world.setAvailability(from, 'active');
  world.removeService(ID);
  world.run(10);
  expect(world.tasks(ID)).toEqual([]);
});

test('stops the task without a replacement if the restart policy allows none', () => {
  const { world, ID, from } = drainScenario(
    web(1, startFirstDrain({ TaskTemplate: { RestartPolicy: { Condition: 'none' } } })),
  );
  world.setAvailability(from, 'drain');
  world.run(5);
  expect(world.live(ID)).toEqual([]);
});
