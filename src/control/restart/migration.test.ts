import { expect, test } from 'vitest';
import { handedOver, later, only, scene } from '../../../test/support/control/drain-scenario.ts';
import { toImage, toImageWith, toReplicas, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { Node, ServiceSpec } from '../../model/index.ts';

test.each([
  ['its label', web(1, later())],
  ['the order of its updates', web(1, { UpdateConfig: { Order: 'start-first' } })],
])('a task leaves a drained node once its replacement runs, by %s, and no roll-out is seen', (_by, spec) => {
  const { world, ID, from } = scene(spec);
  world.setAvailability(from, 'drain');
  world.run(10);
  expect(world.transcript()).toEqual(handedOver);
  expect(world.service(ID).UpdateStatus).toBeUndefined();
});

test('the label speaks before the order of updates', () => {
  const Labels = { 'ruche.drain.order': 'stop-first' };
  const { world, from } = scene(web(1, { UpdateConfig: { Order: 'start-first' }, Labels }));
  world.setAvailability(from, 'drain');
  world.run(10);
  expect(world.transcript()[0]).toBe('5 web.1.a desired shutdown');
});

test('a new leader at each step changes nothing', () => {
  const { world, from } = scene(web(1, later()));
  world.setAvailability(from, 'drain');
  for (let step = 0; step < 100; step++) {
    world.changeLeader();
    world.run(0.1);
  }
  expect(world.transcript()).toEqual(handedOver);
});

test('while there is no place it runs on and says what it waits for; with one it goes on', () => {
  const Resources = { Reservations: { NanoCPUs: 3e9 } };
  const { world, ID, from, to } = scene(web(2, later({ TaskTemplate: { Resources } })));
  world.setAvailability(from, 'drain');
  world.run(60);
  const old = only(world.running(ID).filter(({ NodeID }) => NodeID === from));
  const waiting = only(world.live(ID).filter(({ NodeID }) => NodeID === undefined));
  expect(old.Status).toMatchObject({
    State: 'running',
    Message: 'draining: stops once its replacement runs',
    Err: `drain waits: task ${waiting.ID}: ${waiting.Status.Err}`,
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
  ['ten minutes', later(), 605],
  ['as long as its label says', later({ Labels: { 'ruche.drain.timeout': '20s' } }), 25],
  ['not at all, if that is the label', later({ Labels: { 'ruche.drain.timeout': '0' } }), 5],
])('it waits %s', (_long, more, end) => {
  const { world, ID, from } = scene(
    web(2, { ...more, TaskTemplate: { Resources: { Reservations: { NanoCPUs: 3e9 } } } }),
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
    'a fixed port of its host',
    () => ({ EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' }] } }),
  ],
  ['its node by id', ({ ID }) => ({ TaskTemplate: { Placement: { Constraints: [`node.id == ${ID}`] } } })],
  ['its node by name', () => ({ TaskTemplate: { Placement: { Constraints: ['node.hostname==host1'] } } })],
];

test.each(pinned)('a task that needs %s stops first', (_what, more) => {
  const world = new World();
  const node = world.addNode();
  const { ID } = world.createService(web(1, later(more(node))));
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

test('a task that does not run yet has nothing to keep up', () => {
  const { world, ID, from } = scene(web(1, later()));
  world.agents.behave('web:2', { prepareMs: 60_000 });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1 }));
  world.run(5);
  const preparing = only(world.live(ID));
  world.transcript();
  world.setAvailability(preparing.NodeID ?? from, 'drain');
  world.settle();
  expect(world.transcript()[0]).toMatch(/ web\.1\.b desired shutdown$/);
});

test('back in time it stays where it is, and its replacement goes', () => {
  const { world, ID, from } = scene(web(1, later()));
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

test('when its node is lost meanwhile, the replacement that is on its way has the slot', () => {
  const { world, ID, from } = scene(web(1, later()));
  world.setAvailability(from, 'drain');
  world.run(0.5);
  world.agents.powerOff(from);
  world.setState(from, 'down');
  world.run(10);
  expect(world.transcript().filter((line) => line.includes('created'))).toEqual(['5 web.1.b created, desired running']);
  expect(world.live(ID)).toHaveLength(1);
});

test('when it ends by itself meanwhile, no third task is made', () => {
  const { world, ID, from } = scene(web(1, later()));
  world.setAvailability(from, 'drain');
  world.run(0.5);
  world.agents.end(only(world.running(ID)), 1);
  world.run(10);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['failed', 'running']);
});

test('a replacement that fails is tried again at the pace of the restart policy, and costs nothing', () => {
  const { world, ID, from } = scene(web(1, later()));
  world.agents.behave('web:1', { missing: true });
  world.setAvailability(from, 'drain');
  world.run(20);
  expect(world.running(ID)).toHaveLength(1);
  const created = world.transcript().filter((line) => line.includes('created'));
  expect(created.length).toBeGreaterThan(2);
  expect(created.length).toBeLessThan(6);
  world.agents.behave('web:1', {});
  world.run(20);
  expect(only(world.live(ID)).NodeID).not.toBe(from);
});

test('two nodes are drained one after the other: the slot is never empty', () => {
  const { world, ID, from, to } = scene(web(1, later()));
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

test('an update in the middle of a drain leaves one task of the new spec', () => {
  for (const order of ['stop-first', 'start-first'] as const) {
    const { world, ID, from } = scene(web(2, later({ UpdateConfig: { Order: order } })));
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

test('a drain in the middle of an update, and back again, leaves one task of the new spec in each slot', () => {
  const { world, ID, from } = scene(web(3, later()));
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

test('fewer replicas, or none, in the middle of a drain', () => {
  const { world, ID, from } = scene(web(2, later()));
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

test('a policy that allows no further attempt lets it go without replacement, as any drain', () => {
  const { world, ID, from } = scene(web(1, later({ TaskTemplate: { RestartPolicy: { Condition: 'none' } } })));
  world.setAvailability(from, 'drain');
  world.run(5);
  expect(world.live(ID)).toEqual([]);
});
