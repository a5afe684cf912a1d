import { expect, test } from 'vitest';
import { globalWeb, seconds, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { assert } from '../../base/index.ts';
import type { RestartPolicy, Task } from '../../model/index.ts';

const policy = (RestartPolicy: RestartPolicy) => ({ TaskTemplate: { RestartPolicy } });

function only(tasks: readonly Task[]): Task {
  const [task] = tasks;
  assert(task !== undefined && tasks.length === 1, 'one task', { tasks: tasks.length });
  return task;
}

test('drain: replacements start when the old ones stopped, without the delay', () => {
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

test('a task that does not stop is waited for one minute', () => {
  const world = new World();
  const [a] = world.addNodes(2);
  world.agents.behave('web:1', { stopMs: 300_000 });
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

test('a worker loses power: whole again after the delay, and nothing moves back when it returns', () => {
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

test('a node that is removed leaves its tasks orphaned and their slots to others', () => {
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

test('a task that fails on a paused node is followed on another', () => {
  const world = new World();
  const [a, b] = world.addNodes(2);
  const { ID } = world.createService(web(2));
  world.run(5);
  world.setAvailability(a?.ID ?? ('' as never), 'pause');
  world.run(5);
  expect(world.running(ID)).toHaveLength(2);
  const failing = world.running(ID).find(({ NodeID }) => NodeID === a?.ID);
  assert(failing !== undefined, 'a task on the paused node');
  world.agents.end(failing, 1);
  world.run(10);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toEqual([b?.ID, b?.ID]);
});

test('a task that fails on a paused node of a global service ends there, and is back with the node', () => {
  const world = new World();
  const node = world.addNode();
  const { ID } = world.createService(globalWeb());
  world.run(5);
  world.setAvailability(node.ID, 'pause');
  world.agents.end(only(world.running(ID)), 1);
  world.run(20);
  expect(world.live(ID)).toEqual([]);
  world.setAvailability(node.ID, 'active');
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('a task whose node was removed is given up also when its agent said one last thing meanwhile', () => {
  const world = new World();
  const [a, b] = world.addNodes(2);
  const { ID } = world.createService(web(2));
  world.run(5);
  const task = world.running(ID).find(({ NodeID }) => NodeID === a?.ID);
  assert(task !== undefined && a !== undefined, 'a task runs there');
  world.agents.powerOff(a.ID);
  world.removeNode(a.ID);
  const decided = world.decide();
  const said: Task = { ...task, Status: { ...task.Status, Message: 'still running' } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object: said }] }]);
  world.apply(decided);
  world.run(20);
  expect(world.view.get('task', task.ID)?.Status.State).toBe('orphaned');
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toEqual([b?.ID, b?.ID]);
});

test('attempts of long ago do not keep a drained task from its replacement', () => {
  const world = new World();
  const [a, b] = world.addNodes(2);
  const { ID } = world.createService(web(1, policy({ MaxAttempts: 1, Delay: 0, Window: seconds(30) })));
  world.run(5);
  world.agents.end(only(world.running(ID)), 1);
  world.run(60);
  const node = only(world.running(ID)).NodeID;
  world.setAvailability(node ?? ('' as never), 'drain');
  world.run(5);
  expect(only(world.running(ID)).NodeID).toBe(node === a?.ID ? b?.ID : a?.ID);
});
