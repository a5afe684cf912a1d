import { expect, test } from 'vitest';
import { globalWeb, seconds, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { assert } from '../../../base/index.ts';
import type { RestartPolicy, Task } from '../../../model/index.ts';

const policy = (RestartPolicy: RestartPolicy) => ({ TaskTemplate: { RestartPolicy } });

function only(tasks: readonly Task[]): Task {
  const [task] = tasks;
  assert(task !== undefined && tasks.length === 1, 'expected exactly one task', { tasks: tasks.length });
  return task;
}

test('starts the replacement of a drained task as soon as the old one stops, without the restart delay', () => {
  const world = new World();
  const [a] = world.addNodes(2);
  const { ID } = world.createService(web(2));
  world.run(5);
  world.transcript();
  world.setAvailability(a?.ID ?? ('' as never), 'drain');
  world.run(5);
  expect(world.transcript()).toEqual([
    '5 web.1.a desired shutdown',
    '5 web.1.b created, desired ready',
    '6 web.1.a shutdown',
    '6 web.1.b desired running',
    '6.5 web.1.b running',
  ]);
  expect(world.running(ID).every(({ NodeID }) => NodeID !== a?.ID)).toBe(true);
});

test('waits one minute for a task that does not stop', () => {
  const world = new World();
  const [a] = world.addNodes(2);
  world.agents.setBehavior('web:1', { stopMs: 300_000 });
  world.createService(web(1));
  world.run(5);
  world.transcript();
  world.setAvailability(a?.ID ?? ('' as never), 'drain');
  world.run(100);
  expect(world.transcript()).toEqual([
    '5 web.1.a desired shutdown',
    '5 web.1.b created, desired ready',
    '65 web.1.b desired running',
    '65.5 web.1.b running',
  ]);
});

test('replaces the tasks of a down node after the restart delay, and does not move them back when it returns', () => {
  const world = new World();
  const [a] = world.addNodes(2);
  const id = a?.ID ?? ('' as never);
  const { ID } = world.createService(web(2));
  world.run(5);
  world.agents.powerOff(id);
  world.run(10);
  world.transcript();
  world.setState(id, 'down');
  world.run(10);
  expect(world.transcript()).toEqual([
    '15 web.1.a desired shutdown',
    '15 web.1.b created, desired ready',
    '20 web.1.b desired running',
    '20.5 web.1.b running',
  ]);
  expect(world.tasks(ID)[0]?.Status.State).toBe('running');
  world.setState(id, 'ready');
  world.agents.powerOn(id);
  world.run(10);
  expect(world.transcript()).toEqual(['26 web.1.a shutdown']);
});

test('orphans and replaces the tasks of a removed node', () => {
  const world = new World();
  const [a] = world.addNodes(2);
  const { ID } = world.createService(web(2));
  world.run(5);
  world.agents.powerOff(a?.ID ?? ('' as never));
  world.removeNode(a?.ID ?? ('' as never));
  world.run(10);
  expect(world.tasks(ID).map(({ Slot, Status }) => [Slot, Status.State])).toEqual([
    [1, 'orphaned'],
    [1, 'running'],
    [2, 'running'],
  ]);
});

test('replaces a task that fails on a paused node on another node', () => {
  const world = new World();
  const [a, b] = world.addNodes(2);
  const { ID } = world.createService(web(2));
  world.run(5);
  world.setAvailability(a?.ID ?? ('' as never), 'pause');
  world.run(5);
  expect(world.running(ID)).toHaveLength(2);
  const failing = world.running(ID).find(({ NodeID }) => NodeID === a?.ID);
  assert(failing !== undefined, 'the paused node must have a task');
  world.agents.exit(failing, 1);
  world.run(10);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toEqual([b?.ID, b?.ID]);
});

test('replaces a global task that fails on a paused node only when the node is active again', () => {
  const world = new World();
  const node = world.addNode();
  const { ID } = world.createService(globalWeb());
  world.run(5);
  world.setAvailability(node.ID, 'pause');
  world.agents.exit(only(world.running(ID)), 1);
  world.run(20);
  expect(world.live(ID)).toEqual([]);
  world.setAvailability(node.ID, 'active');
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('orphans a task of a removed node even if a final status update conflicts with the write', () => {
  const world = new World();
  const [a, b] = world.addNodes(2);
  const { ID } = world.createService(web(2));
  world.run(5);
  const task = world.running(ID).find(({ NodeID }) => NodeID === a?.ID);
  assert(task !== undefined && a !== undefined, 'the node must have a running task');
  world.agents.powerOff(a.ID);
  world.removeNode(a.ID);
  const decided = world.decide();
  const updated: Task = { ...task, Status: { ...task.Status, Message: 'still running' } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object: updated }] }]);
  world.apply(decided);
  world.run(20);
  expect(world.view.get('task', task.ID)?.Status.State).toBe('orphaned');
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toEqual([b?.ID, b?.ID]);
});

test('replaces a drained task if its earlier attempts are outside the restart window', () => {
  const world = new World();
  const [a, b] = world.addNodes(2);
  const { ID } = world.createService(web(1, policy({ MaxAttempts: 1, Delay: 0, Window: seconds(30) })));
  world.run(5);
  world.agents.exit(only(world.running(ID)), 1);
  world.run(60);
  const node = only(world.running(ID)).NodeID;
  world.setAvailability(node ?? ('' as never), 'drain');
  world.run(5);
  expect(only(world.running(ID)).NodeID).toBe(node === a?.ID ? b?.ID : a?.ID);
});
