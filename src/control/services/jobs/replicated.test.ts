import { expect, test } from 'vitest';
import { job, seconds } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { gateOnly } from '../../../../test/support/skip.ts';
import { assert } from '../../../base/index.ts';
import type { Node, RestartPolicy, Service, ServiceId, ServiceSpec, Task } from '../../../model/index.ts';

const policy = (RestartPolicy: RestartPolicy) => ({ TaskTemplate: { RestartPolicy } });
const relabel = (spec: ServiceSpec): ServiceSpec => ({ ...spec, Labels: { ...spec.Labels, n: `${spec.Labels?.n}+` } });

/** Creates two nodes whose containers exit with `exitCode` after one second. */
function worldWithExitingTasks(exitCode = 0): World {
  const world = new World();
  world.addNodes(2);
  world.agents.setBehavior('web:1', { exitsAfterMs: 1_000, exitCode });
  return world;
}

const statesOf = (world: World, id: ServiceId) =>
  world.tasks(id).map(({ Slot, DesiredState, Status }) => [Slot, DesiredState, Status.State]);

test('runs five completions, two at a time', () => {
  const world = worldWithExitingTasks();
  const { ID, JobStatus } = world.createService(job(5, 2));
  expect(JobStatus?.JobIteration).toEqual({ Index: 0 });
  world.run(0.1);
  expect(world.entries).toBe(1);
  let maxLive = 0;
  for (let step = 0; step < 100; step++) {
    world.run(0.1);
    maxLive = Math.max(maxLive, world.live(ID).length);
  }
  expect(maxLive).toBe(2);
  expect(statesOf(world, ID)).toEqual([0, 1, 2, 3, 4].map((slot) => [slot, 'complete', 'complete']));
  expect(world.tasks(ID).map(({ JobIteration }) => JobIteration)).toEqual(Array(5).fill({ Index: 0 }));
  expect(world.service(ID).UpdateStatus).toBeUndefined();
});

test('a new leader does not repeat completed tasks', () => {
  const world = worldWithExitingTasks();
  const { ID } = world.createService(job(3, 3));
  world.run(10);
  world.changeLeader();
  world.run(60);
  expect(world.tasks(ID)).toHaveLength(3);
});

test('a new leader resumes a partly completed job', () => {
  const world = worldWithExitingTasks();
  const { ID } = world.createService(job(5, 2));
  world.run(3);
  world.changeLeader();
  world.run(20);
  expect(statesOf(world, ID)).toEqual([0, 1, 2, 3, 4].map((slot) => [slot, 'complete', 'complete']));
});

test('creates no tasks if TotalCompletions or MaxConcurrent is zero', () => {
  const world = worldWithExitingTasks();
  const none = world.createService(job(0, 0));
  const never = world.createService({ ...job(5, 0), Name: 'never' });
  world.run(10);
  expect([world.tasks(none.ID), world.tasks(never.ID)]).toEqual([[], []]);
});

test.each(['any', 'on-failure'] as const)(
  'retries a failure in its slot but does not repeat a success, with condition %s',
  (Condition) => {
    const world = worldWithExitingTasks();
    const { ID } = world.createService(job(2, 2, policy({ Condition, Delay: seconds(1) })));
    world.run(1.5);
    const [first] = world.running(ID);
    assert(first?.Slot === 0, 'the first slot must be running');
    world.agents.exit(first, 1);
    world.run(10);
    expect(statesOf(world, ID)).toEqual([
      [0, 'shutdown', 'failed'],
      [0, 'complete', 'complete'],
      [1, 'complete', 'complete'],
    ]);
  },
);

test('counts a task that waits for its restart delay toward the concurrency limit', () => {
  const world = worldWithExitingTasks(1);
  const { ID } = world.createService(job(9, 1, policy({ Condition: 'on-failure', Delay: seconds(30) })));
  world.run(20);
  expect(statesOf(world, ID)).toEqual([
    [0, 'shutdown', 'failed'],
    [0, 'ready', 'ready'],
  ]);
});

test('neither retries a failed task nor adds a slot for it, with condition none', () => {
  const world = worldWithExitingTasks(1);
  const { ID } = world.createService(job(3, 1, policy({ Condition: 'none' })));
  world.run(60);
  expect(statesOf(world, ID)).toEqual([0, 1, 2].map((slot) => [slot, 'shutdown', 'failed']));
});

test('does not start the next task until the shutdown of a failed one is committed', () => {
  const world = worldWithExitingTasks(1);
  const { ID } = world.createService(job(3, 1, policy({ Condition: 'none' })));
  let remaining = 3;
  world.shouldDrop = ({ changes }) =>
    changes.some(
      (change) => change.kind === 'put' && change.table === 'task' && change.object.DesiredState === 'shutdown',
    ) && remaining-- > 0;
  world.run(60);
  expect(remaining).toBeLessThan(0);
  expect(statesOf(world, ID)).toEqual([0, 1, 2].map((slot) => [slot, 'shutdown', 'failed']));
});

test('retries at most MaxAttempts times per run', () => {
  const world = worldWithExitingTasks(1);
  const { ID } = world.createService(job(2, 2, policy({ MaxAttempts: 2, Delay: 0 })));
  world.run(60);
  expect(statesOf(world, ID)).toEqual([0, 0, 0, 1, 1, 1].map((slot) => [slot, 'shutdown', 'failed']));
  world.changeLeader();
  world.run(60);
  expect(world.tasks(ID)).toHaveLength(6);
  world.transcript();
  world.updateService(ID, relabel);
  world.run(60);
  expect(world.transcript().filter((line) => line.includes('created'))).toHaveLength(6);
});

test('reruns the job after any spec update and removes the unfinished tasks of the previous run', () => {
  const world = worldWithExitingTasks();
  const { ID } = world.createService(job(4, 2));
  world.run(3);
  const done = world.tasks(ID).filter(({ Status }) => Status.State === 'complete');
  const running = world.live(ID);
  expect([done.length, running.length]).toEqual([2, 2]);
  world.updateService(ID, relabel);
  expect(world.service(ID).JobStatus?.JobIteration).toEqual({ Index: 1 });
  world.run(20);
  const byRun = (index: number) => world.tasks(ID).filter(({ JobIteration }) => JobIteration?.Index === index);
  expect(byRun(0).map(({ ID: id }) => id)).toEqual(done.map(({ ID: id }) => id));
  expect(byRun(1).map(({ Slot, Status }) => [Slot, Status.State])).toEqual(
    [0, 1, 2, 3].map((slot) => [slot, 'complete']),
  );
});

test("starts a new run in a slot only after the previous run's container has stopped", () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { exitsAfterMs: 60_000, stopMs: 3_000 });
  const { ID } = world.createService(job(1, 1));
  world.run(5);
  world.transcript();
  world.updateService(ID, relabel);
  world.run(5);
  expect(world.transcript()).toEqual([
    '5 web.host1.a desired remove',
    '5 web.host1.b created, desired ready',
    '8 web.host1.a shutdown',
    '8 web.host1.b desired complete',
    '8 web.host1.a deleted',
    '8.5 web.host1.b running',
  ]);
});

test('deletes surplus slots when completions are reduced, and bounds history across runs', () => {
  const world = worldWithExitingTasks();
  const { ID } = world.createService(job(6, 6));
  world.run(5);
  const toCompletions = (completions: number) => (spec: ServiceSpec) => ({
    ...spec,
    Mode: job(completions, 6).Mode ?? {},
  });
  world.updateService(ID, toCompletions(2));
  world.run(5);
  expect(world.tasks(ID).map(({ Slot, JobIteration }) => [Slot, JobIteration?.Index])).toEqual([
    [0, 0],
    [0, 1],
    [1, 0],
    [1, 1],
  ]);
  for (let round = 0; round < 10; round++) {
    world.updateService(ID, relabel);
    world.run(5);
  }
  // The history limit is five tasks per slot.
  expect(world.tasks(ID)).toHaveLength(10);
});

test.each([
  ['drained', (world: World, node: Node) => world.setAvailability(node.ID, 'drain')],
  ['down', (world: World, node: Node) => world.setState(node.ID, 'down')],
  ['removed', (world: World, node: Node) => world.removeNode(node.ID)],
] as const)('reschedules the tasks of a node that is %s', (_how, lose) => {
  const world = new World();
  const [a, b] = world.addNodes(2) as [Node, Node];
  world.agents.setBehavior('web:1', { exitsAfterMs: 30_000 });
  const { ID } = world.createService(job(4, 4, policy({ Delay: seconds(1) })));
  world.run(5);
  lose(world, a);
  world.run(10);
  expect(
    world
      .running(ID)
      .filter(({ DesiredState }) => DesiredState === 'complete')
      .map(({ NodeID }) => NodeID),
  ).toEqual(Array(4).fill(b.ID));
  world.run(60);
  const done = world.tasks(ID).filter(({ Status }) => Status.State === 'complete');
  expect(done.map(({ Slot }) => Slot)).toEqual([0, 1, 2, 3]);
});

test('keeps tasks pending while there is no capacity, and continues when there is', () => {
  const world = new World();
  const node = world.addNode({ cpus: 1 });
  world.agents.setBehavior('web:1', { exitsAfterMs: 1_000 });
  const Resources = { Reservations: { NanoCPUs: 1_000_000_000 } };
  const { ID } = world.createService(job(3, 3, { TaskTemplate: { Resources } }));
  world.run(0.2);
  expect(world.tasks(ID).filter(({ Status }) => Status.State === 'pending')).toHaveLength(2);
  world.run(10);
  expect(statesOf(world, ID)).toEqual([0, 1, 2].map((slot) => [slot, 'complete', 'complete']));
  expect(world.tasks(ID).every(({ NodeID }) => NodeID === node.ID)).toBe(true);
});

test('deletes all tasks of a removed job', () => {
  const world = worldWithExitingTasks();
  const { ID } = world.createService(job(5, 2));
  world.run(3);
  world.removeService(ID);
  world.run(5);
  expect(world.tasks(ID)).toEqual([]);
});

test('recreates tasks whose creation was dropped', () => {
  const world = worldWithExitingTasks();
  let lost = 0;
  world.shouldDrop = () => lost++ === 0;
  const { ID } = world.createService(job(2, 2));
  world.run(10);
  expect(statesOf(world, ID)).toEqual([0, 1].map((slot) => [slot, 'complete', 'complete']));
});

test('recreates a deleted task', () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { exitsAfterMs: 30_000 });
  const { ID } = world.createService(job(2, 2));
  world.run(5);
  const [, second] = world.tasks(ID);
  world.apply([{ preconditions: [], changes: [{ kind: 'remove', table: 'task', id: second?.ID ?? '' }] }]);
  world.run(5);
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([0, 1]);
});

test('completes a job with more than a thousand concurrent tasks', gateOnly, () => {
  const world = new World();
  world.addNodes(3, { cpus: 1_000, memoryMiB: 1_000_000 });
  world.agents.setBehavior('web:1', { exitsAfterMs: 1_000 });
  const { ID } = world.createService(job(1_300, 1_200));
  world.settle();
  expect(world.live(ID)).toHaveLength(1_200);
  world.run(30);
  const done = (service: Service): readonly Task[] =>
    world.tasks(service.ID).filter(({ Status }) => Status.State === 'complete');
  expect(done(world.service(ID))).toHaveLength(1_300);
});

test("counts a task that completes after it was asked to stop as its slot's completion", () => {
  const world = new World();
  world.addNodes(2);
  world.agents.setBehavior('web:1', { exitsAfterMs: 60_000, stopMs: 5_000 });
  const { ID } = world.createService(job(1, 1));
  world.run(5);
  const [task] = world.running(ID);
  assert(task?.NodeID !== undefined, 'the task must be running');
  world.setAvailability(task.NodeID, 'drain');
  world.run(2);
  world.agents.exit(task, 0);
  world.run(60);
  expect(statesOf(world, ID)).toEqual([
    [0, 'shutdown', 'complete'],
    [0, 'shutdown', 'shutdown'],
  ]);
});
