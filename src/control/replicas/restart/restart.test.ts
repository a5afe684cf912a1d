import { expect, test } from 'vitest';
import { seconds, toImage, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { assert } from '../../../base/index.ts';
import type { RestartPolicy, Task } from '../../../model/index.ts';

const policy = (RestartPolicy: RestartPolicy) => ({ TaskTemplate: { RestartPolicy } });

function only(tasks: readonly Task[]): Task {
  const [task] = tasks;
  assert(task !== undefined && tasks.length === 1, 'expected exactly one task', { tasks: tasks.length });
  return task;
}

test('replaces a failed task in the same slot, and prepares the replacement during the restart delay', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1));
  world.run(5);
  world.transcript();
  world.agents.exit(only(world.running(ID)), 1);
  world.run(10);
  expect(world.transcript()).toEqual([
    '5 web.1.a failed',
    '5 web.1.a desired shutdown',
    '5 web.1.b created, desired ready',
    '10 web.1.b desired running',
    '10.5 web.1.b running',
  ]);
});

test('assigns the replacement in the next Raft entry if there is no delay', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1, policy({ Delay: 0 })));
  world.run(5);
  world.transcript();
  world.entries = 0;
  world.agents.exit(only(world.running(ID)), 1);
  world.settle();
  expect(world.entries).toBe(1);
  expect(only(world.live(ID)).Status.State).toBe('assigned');
});

test('keeps a failed task in its slot until the spec changes, with condition none', () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { exitsAfterMs: 1000, exitCode: 1 });
  const { ID } = world.createService(web(1, policy({ Condition: 'none' })));
  world.run(60);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['failed']);
  world.updateService(ID, toReplicas(1));
  world.run(10);
  expect(world.tasks(ID)).toHaveLength(1);
  world.updateService(ID, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } }));
  world.run(1.5);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['failed', 'running']);
});

test('restarts after a failure but not after exit code 0, with condition on-failure', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(2, policy({ Condition: 'on-failure', Delay: seconds(1) })));
  world.run(5);
  for (const task of world.running(ID)) world.agents.exit(task, task.Slot === 1 ? 0 : 1);
  world.run(5);
  expect(world.tasks(ID).map(({ Slot, Status }) => [Slot, Status.State])).toEqual([
    [1, 'complete'],
    [2, 'failed'],
    [2, 'running'],
  ]);
});

test('enforces MaxAttempts across a leader change', () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { exitsAfterMs: 100, exitCode: 1 });
  const { ID } = world.createService(web(1, policy({ MaxAttempts: 7, Delay: seconds(1) })));
  world.run(5);
  world.changeLeader();
  world.run(60);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(Array(8).fill('failed'));
  expect(world.live(ID)).toEqual([]);
});

test('resets the attempts of a slot that is scaled away and back, even while its old task is stopping', () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { stopMs: 60_000 });
  const { ID } = world.createService(web(1, policy({ MaxAttempts: 1, Delay: 0 })));
  world.run(5);
  world.updateService(ID, toReplicas(0));
  world.settle();
  world.updateService(ID, toReplicas(1));
  world.run(5);
  for (const task of world.running(ID)) world.agents.exit(task, 1);
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('counts only the attempts within the restart window', () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { exitsAfterMs: 9_000, exitCode: 1 });
  const { ID } = world.createService(web(1, policy({ MaxAttempts: 2, Delay: 0, Window: seconds(15) })));
  world.run(120);
  expect(world.live(ID)).toHaveLength(1);
  expect(world.tasks(ID)).toHaveLength(3);
});

test('a new leader continues a restart delay', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1));
  world.run(5);
  world.agents.exit(only(world.running(ID)), 1);
  world.run(3);
  world.transcript();
  world.changeLeader();
  world.run(10);
  expect(world.transcript()).toEqual(['10 web.1.b desired running', '10.5 web.1.b running']);
});

test('retries a missing image once per restart delay', () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { missing: true, prepareMs: 100 });
  const { ID } = world.createService(web(1));
  world.run(60);
  const created = world.events.filter((event) => event.includes('created')).length;
  expect(created).toBeGreaterThan(8);
  expect(created).toBeLessThan(14);
  expect(world.tasks(ID)).toHaveLength(5);
});

test('backs off on a missing image even without a restart delay', () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { missing: true, prepareMs: 1 });
  world.createService(web(1, policy({ Delay: 0 })));
  world.run(10);
  expect(world.events.filter((event) => event.includes('created')).length).toBeLessThan(15);
});

test('resets the attempts after a rollback', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1, policy({ MaxAttempts: 1, Delay: 0 })));
  world.run(5);
  world.agents.exit(only(world.running(ID)), 1);
  world.run(5);
  world.updateService(ID, toImage('web:2'));
  world.run(15);
  world.rollBackService(ID);
  world.run(15);
  expect(world.service(ID).UpdateStatus?.State).toBe('rollback_completed');
  world.agents.exit(only(world.running(ID)), 1);
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
  world.agents.exit(only(world.running(ID)), 1);
  world.run(5);
  expect(world.live(ID)).toEqual([]);
});

test("waits for the old task to stop if its node returns before the replacement's start commits", () => {
  const world = new World();
  const [a] = world.addNodes(2);
  const id = a?.ID ?? ('' as never);
  world.agents.setBehavior('web:1', { stopMs: 20_000 });
  world.createService(web(1));
  world.run(5);
  world.setAvailability(id, 'drain');
  world.run(2);
  world.transcript();
  world.setState(id, 'down');
  const decided = world.decide();
  world.setState(id, 'ready');
  world.apply(decided);
  world.run(30);
  expect(world.transcript()).toEqual(['25 web.1.a shutdown', '25 web.1.b desired running', '25.5 web.1.b running']);
});

test('deletes unassigned tasks when their service is removed', () => {
  const world = new World();
  const { ID } = world.createService(web(2));
  world.run(1);
  expect(world.tasks(ID)).toHaveLength(2);
  world.removeService(ID);
  world.run(1);
  expect(world.tasks(ID)).toEqual([]);
});

test('replaces a failed outdated task with one of the current spec', () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:2', { missing: true });
  const { ID } = world.createService(web(2));
  world.run(5);
  world.updateService(ID, toImage('web:2'));
  world.run(10);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  const second = world.running(ID).find(({ Slot }) => Slot === 2);
  assert(second !== undefined, 'slot 2 must still be running');
  world.agents.exit(second, 1);
  world.settle();
  expect(world.live(ID).find(({ Slot }) => Slot === 2)?.Internal.SpecVersion).toBe(
    world.service(ID).Internal.SpecVersion,
  );
});
