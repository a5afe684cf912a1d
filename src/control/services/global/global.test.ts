import { expect, test } from 'vitest';
import { globalWeb, seconds, toImage } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { NodeId, ServiceId, ServiceSpec } from '../../../model/index.ts';

const onSsd: Partial<ServiceSpec> = { TaskTemplate: { Placement: { Constraints: ['node.labels.disk==ssd'] } } };

test('creates and assigns one task per node in a single Raft entry', () => {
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

test('creates a task on a joining node, and on a paused node only once it is active', () => {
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

test('stops the task of a drained node and recreates it when the node is active again', () => {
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

test('a new task waits for the old one to stop if the node is reactivated early', () => {
  const world = new World();
  const node = world.addNode();
  world.agents.setBehavior('web:1', { stopMs: 10_000 });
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

test('runs only on nodes that match the constraints, and follows label changes', () => {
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
  if (task !== undefined) world.agents.exit(task, 1);
  world.run(10);
  expect(world.transcript().slice(-1)).toEqual(['10.5 web.host1.b running']);
  expect(world.running(ID)[0]?.NodeID).toBe(task?.NodeID);
});

test('deletes the tasks of a removed node', () => {
  const world = new World();
  const [a] = world.addNodes(2);
  const { ID } = world.createService(globalWeb());
  world.run(5);
  world.agents.powerOff(a?.ID ?? ('' as NodeId));
  world.removeNode(a?.ID ?? ('' as NodeId));
  world.run(5);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['running']);
});

test('deletes the task history of a node that was removed while there was no leader', () => {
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

test("retries a dropped deletion of a removed node's task history", () => {
  const world = new World();
  const [a] = world.addNodes(2);
  const id = a?.ID ?? ('' as NodeId);
  const { ID } = world.createService(globalWeb());
  world.run(5);
  world.setAvailability(id, 'drain');
  world.run(5);
  const [ended] = world.tasks(ID).filter(({ NodeID }) => NodeID === id);
  let remaining = 3;
  world.shouldDrop = ({ changes }) =>
    changes.some((change) => change.kind === 'remove' && change.id === ended?.ID) && remaining-- > 0;
  world.removeNode(id);
  world.run(5);
  expect(remaining).toBe(-1);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['running']);
});

test('failures count toward MaxAttempts, but draining a node does not', () => {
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
    for (const task of world.running(ID)) world.agents.exit(task, 1);
    world.run(5);
  }
  expect(world.live(ID)).toEqual([]);
});

test.each([
  ['exhausted restart attempts', { MaxAttempts: 1, Delay: 0 }],
  ['restart condition none', { Condition: 'none' }],
] as const)('replaces a drained task when its node returns, even with %s', (_which, RestartPolicy) => {
  const world = new World();
  const { ID: id } = world.addNode();
  const { ID } = world.createService(globalWeb({ TaskTemplate: { RestartPolicy } }));
  world.run(5);
  if ('MaxAttempts' in RestartPolicy) for (const task of world.running(ID)) world.agents.exit(task, 1);
  world.run(5);
  world.setAvailability(id, 'drain');
  world.run(5);
  expect(world.live(ID)).toEqual([]);
  world.setAvailability(id, 'active');
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('does not replace a task that stopped permanently during a rollback when its node returns', () => {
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
  if (rolledBack !== undefined) world.agents.exit(rolledBack, 1);
  world.setState(id, 'unknown');
  world.run(5);
  world.setState(id, 'ready');
  world.run(5);
  expect(world.service(ID).UpdateStatus?.State).toBe('rollback_started');
  expect(world.live(ID).map(({ NodeID }) => NodeID)).not.toContain(id);
});

test('does not replace a task that survived a rolled-back update and then stopped permanently', () => {
  const world = new World();
  const node = world.addNode();
  const order = { Order: 'start-first', Monitor: seconds(60), FailureAction: 'rollback' } as const;
  const TaskTemplate = { RestartPolicy: { Condition: 'none' } } as const;
  const { ID } = world.createService(globalWeb({ TaskTemplate, UpdateConfig: order, RollbackConfig: order }));
  world.run(5);
  world.agents.setBehavior('web:2', { startMs: 10_000 });
  world.updateService(ID, toImage('web:2'));
  world.run(5);
  world.rollBackService(ID);
  world.run(5);
  const running = world.running(ID);
  expect(running).toHaveLength(1);
  for (const task of running) world.agents.exit(task, 1);
  world.run(5);
  world.setState(node.ID, 'unknown');
  world.run(5);
  world.setState(node.ID, 'ready');
  world.run(20);
  expect(world.live(ID)).toEqual([]);
});

const versionOf = (world: World, id: ServiceId) => world.service(id).Internal.SpecVersion;
