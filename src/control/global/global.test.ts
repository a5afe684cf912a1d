import { expect, test } from 'vitest';
import { globalWeb, seconds, toImage } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { NodeId, ServiceId, ServiceSpec } from '../../model/index.ts';

const onSsd: Partial<ServiceSpec> = { TaskTemplate: { Placement: { Constraints: ['node.labels.disk==ssd'] } } };

test('one task on each node, placed in the entry that creates them', () => {
  const world = new World();
  const ids = world.addNodes(3).map(({ ID }) => ID);
  const { ID } = world.createService(globalWeb());
  world.settle();
  expect(world.entries).toBe(1);
  expect(new Set(world.tasks(ID).map(({ NodeID }) => NodeID))).toEqual(new Set(ids));
  expect(world.tasks(ID)[0]?.Status).toMatchObject({
    State: 'assigned',
    Message: 'scheduler confirmed task can run on preassigned node',
  });
});

test('a node that joins gets its task, a paused one only when it is active', () => {
  const world = new World();
  const { ID } = world.createService(globalWeb());
  const node = world.addNode();
  world.run(5);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toEqual([node.ID]);
  const other = world.addNode();
  world.setAvailability(other.ID, 'pause');
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
  world.setAvailability(other.ID, 'active');
  world.run(5);
  expect(world.running(ID)).toHaveLength(2);
});

test('drain stops its task without replacement; active again brings it back', () => {
  const world = new World();
  const [a] = world.addNodes(2);
  const id = a?.ID ?? ('' as NodeId);
  const { ID } = world.createService(globalWeb());
  world.run(5);
  world.setAvailability(id, 'drain');
  world.run(5);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).not.toContain(id);
  expect(world.live(ID)).toHaveLength(1);
  world.setAvailability(id, 'active');
  world.run(5);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toContain(id);
});

test('back before the old task stopped: the new one waits for it', () => {
  const world = new World();
  const node = world.addNode();
  world.agents.behave('web:1', { stopMs: 10_000 });
  world.createService(globalWeb());
  world.run(5);
  world.transcript();
  world.setAvailability(node.ID, 'drain');
  world.run(1);
  world.setAvailability(node.ID, 'active');
  world.run(20);
  expect(world.transcript()).toEqual([
    '5 web.host1.a desired shutdown',
    '6 web.host1.b created, desired ready',
    '15 web.host1.a shutdown',
    '15 web.host1.b desired running',
    '15.5 web.host1.b running',
  ]);
});

test('constraints decide which nodes take part, and a changed label moves the border', () => {
  const world = new World();
  const ssd = world.addNode({ labels: { disk: 'ssd' } });
  const hdd = world.addNode({ labels: { disk: 'hdd' } });
  const { ID } = world.createService(globalWeb(onSsd));
  world.run(5);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toEqual([ssd.ID]);
  world.changeNode(hdd.ID, (node) => ({ ...node, Spec: { ...node.Spec, Labels: { disk: 'ssd' } } }));
  world.changeNode(ssd.ID, (node) => ({ ...node, Spec: { ...node.Spec, Labels: { disk: 'hdd' } } }));
  world.run(10);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toEqual([hdd.ID]);
});

test('a failed task is restarted on its node after the delay', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(globalWeb());
  world.run(5);
  world.transcript();
  const [task] = world.running(ID);
  if (task !== undefined) world.agents.end(task, 1);
  world.run(10);
  expect(world.transcript().slice(-1)).toEqual(['10.5 web.host1.b running']);
  expect(world.running(ID)[0]?.NodeID).toBe(task?.NodeID);
});

test('a removed node takes its tasks with it', () => {
  const world = new World();
  const [a] = world.addNodes(2);
  const { ID } = world.createService(globalWeb());
  world.run(5);
  world.agents.powerOff(a?.ID ?? ('' as NodeId));
  world.removeNode(a?.ID ?? ('' as NodeId));
  world.run(5);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['running']);
});

test('also one that was removed while nobody led, with all that had ended there', () => {
  const world = new World();
  const [a] = world.addNodes(2);
  const id = a?.ID ?? ('' as NodeId);
  const { ID } = world.createService(globalWeb());
  world.run(5);
  world.setAvailability(id, 'drain');
  world.run(5);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['shutdown', 'running']);
  world.removeNode(id);
  world.changeLeader();
  world.run(5);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['running']);
});

test('what was lost of that is done again, for history as well', () => {
  const world = new World();
  const [a] = world.addNodes(2);
  const id = a?.ID ?? ('' as NodeId);
  const { ID } = world.createService(globalWeb());
  world.run(5);
  world.setAvailability(id, 'drain');
  world.run(5);
  const [ended] = world.tasks(ID).filter(({ NodeID }) => NodeID === id);
  let left = 3;
  world.loses = ({ changes }) =>
    changes.some((change) => change.kind === 'remove' && change.id === ended?.ID) && left-- > 0;
  world.removeNode(id);
  world.run(5);
  expect(left).toBe(-1);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['running']);
});

test('a node that is drained again and again uses up no attempt; failures there do', () => {
  const world = new World();
  const { ID: id } = world.addNode();
  const RestartPolicy = { MaxAttempts: 2, Delay: 0 };
  const { ID } = world.createService(globalWeb({ TaskTemplate: { RestartPolicy } }));
  world.run(5);
  for (let round = 0; round < 4; round++) {
    world.setAvailability(id, 'drain');
    world.run(5);
    world.setAvailability(id, 'active');
    world.run(5);
    expect(world.running(ID)).toHaveLength(1);
  }
  for (let failure = 0; failure < 3; failure++) {
    for (const task of world.running(ID)) world.agents.end(task, 1);
    world.run(5);
  }
  expect(world.live(ID)).toEqual([]);
});

test.each([
  ['whose attempts are used up', { MaxAttempts: 1, Delay: 0 }],
  ['that nothing restarts', { Condition: 'none' }],
] as const)('a node gives up the task it ran when it was drained, also one %s: another comes with its return', (_which, RestartPolicy) => {
  const world = new World();
  const { ID: id } = world.addNode();
  const { ID } = world.createService(globalWeb({ TaskTemplate: { RestartPolicy } }));
  world.run(5);
  if ('MaxAttempts' in RestartPolicy) for (const task of world.running(ID)) world.agents.end(task, 1);
  world.run(5);
  world.setAvailability(id, 'drain');
  world.run(5);
  expect(world.live(ID)).toEqual([]);
  world.setAvailability(id, 'active');
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('what ended for good while a roll-back is under way stays so when its node comes back', () => {
  const world = new World();
  world.addNodes(3);
  const RestartPolicy = { Condition: 'none' } as const;
  const RollbackConfig = { Parallelism: 1, Delay: seconds(60) };
  const { ID } = world.createService(globalWeb({ TaskTemplate: { RestartPolicy }, RollbackConfig }));
  world.run(5);
  world.updateService(ID, (spec) => ({ ...toImage('web:2')(spec), UpdateConfig: { Parallelism: 3 } }));
  world.run(20);
  world.rollBackService(ID);
  world.run(20);
  const [rolledBack] = world
    .running(ID)
    .filter(({ Internal: { SpecVersion } }) => SpecVersion === versionOf(world, ID));
  const id = rolledBack?.NodeID ?? ('' as NodeId);
  if (rolledBack !== undefined) world.agents.end(rolledBack, 1);
  world.setState(id, 'unknown');
  world.run(5);
  world.setState(id, 'ready');
  world.run(5);
  expect(world.service(ID).UpdateStatus?.State).toBe('rollback_started');
  expect(world.live(ID).map(({ NodeID }) => NodeID)).not.toContain(id);
});

test('one that outlived the roll-out that was to replace it stays what its node has, once it has ended for good', () => {
  const world = new World();
  const node = world.addNode();
  const order = { Order: 'start-first', Monitor: seconds(60), FailureAction: 'rollback' } as const;
  const TaskTemplate = { RestartPolicy: { Condition: 'none' } } as const;
  const { ID } = world.createService(globalWeb({ TaskTemplate, UpdateConfig: order, RollbackConfig: order }));
  world.run(5);
  world.agents.behave('web:2', { startMs: 10_000 });
  world.updateService(ID, toImage('web:2'));
  world.run(5);
  world.rollBackService(ID);
  world.run(5);
  const kept = world.running(ID);
  expect(kept).toHaveLength(1);
  for (const task of kept) world.agents.end(task, 1);
  world.run(5);
  world.setState(node.ID, 'unknown');
  world.run(5);
  world.setState(node.ID, 'ready');
  world.run(20);
  expect(world.live(ID)).toEqual([]);
});

const versionOf = (world: World, id: ServiceId) => world.service(id).Internal.SpecVersion;
