import { expect, test } from 'vitest';
import { globalWeb, seconds, toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { assert } from '../../../base/index.ts';

test('keeps the newest tasks of a slot up to the limit, including the live one', () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { exitsAfterMs: 1_000, exitCode: 1 });
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy: { Delay: seconds(1) } } }));
  world.run(60);
  const tasks = world.tasks(ID);
  expect(tasks).toHaveLength(5);
  expect(world.live(ID)).toEqual(tasks.slice(-1));
});

test('keeps enough history to count MaxAttempts', () => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { exitsAfterMs: 100, exitCode: 1 });
  const RestartPolicy = { Delay: 0, MaxAttempts: 2 };
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy } }));
  world.run(60);
  expect(world.tasks(ID)).toHaveLength(3);
});

test('keeps enough history for MaxAttempts while an old task is still running', () => {
  const world = new World();
  world.addNode();
  const RestartPolicy = { Delay: seconds(1), MaxAttempts: 2 };
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy } }));
  world.run(10);
  world.agents.setBehavior('web:2', { missing: true });
  const UpdateConfig = { Order: 'start-first', FailureAction: 'pause' } as const;
  world.updateService(ID, (spec) => ({
    ...spec,
    UpdateConfig,
    TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { Image: 'web:2' } },
  }));
  world.transcript();
  world.run(60);
  expect(world.transcript().filter((line) => line.includes('created'))).toHaveLength(3);
  expect(world.running(ID)).toHaveLength(1);
});

test.each([
  ['is still running', 60],
  ['exits after some attempts', 3],
])('keeps enough history for MaxAttempts when a stopping task %s', (_name, stopSeconds) => {
  const world = new World();
  world.addNode();
  world.agents.setBehavior('web:1', { stopMs: stopSeconds * 1_000 });
  const RestartPolicy = { Delay: seconds(1), MaxAttempts: 2 };
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy } }));
  world.run(10);
  world.agents.setBehavior('web:2', { missing: true });
  world.updateService(ID, toImage('web:2'));
  world.transcript();
  world.run(55);
  expect(world.transcript().filter((line) => line.includes('created'))).toHaveLength(3);
});

test('keeps enough history for MaxAttempts on a repeatedly drained node of a global service', () => {
  const world = new World();
  const node = world.addNode();
  const RestartPolicy = { Delay: seconds(1), MaxAttempts: 2 };
  const { ID } = world.createService(globalWeb({ TaskTemplate: { RestartPolicy } }));
  const fail = () => {
    world.run(10);
    for (const task of world.running(ID)) world.agents.exit(task, 1);
    world.run(10);
  };
  fail();
  for (let times = 0; times < 10; times++) {
    world.setAvailability(node.ID, 'drain');
    world.run(10);
    world.setAvailability(node.ID, 'active');
    world.run(10);
    expect(world.running(ID)).toHaveLength(1);
  }
  expect(world.tasks(ID)).toHaveLength(3);
  fail();
  expect(world.running(ID)).toHaveLength(1);
  fail();
  expect(world.live(ID)).toEqual([]);
});

/** Creates a swarm with the given task history retention limit. */
function worldWithHistory(limit: number): World {
  const world = new World();
  world.addNode();
  const cluster = world.view.cluster();
  assert(cluster !== undefined, 'the cluster must exist');
  const Spec = { ...cluster.Spec, Orchestration: { TaskHistoryRetentionLimit: limit } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object: { ...cluster, Spec } }] }]);
  return world;
}

test.each([
  [0, 1],
  [1, 1],
  [2, 2],
])('a limit of %i keeps %i tasks, one of which is live', (limit, expected) => {
  const world = worldWithHistory(limit);
  world.agents.setBehavior('web:1', { exitsAfterMs: 1_000, exitCode: 1 });
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy: { Delay: seconds(1) } } }));
  world.run(20);
  expect(world.tasks(ID)).toHaveLength(expected);
  expect(world.live(ID)).toHaveLength(1);
});

test('a negative limit keeps all tasks', () => {
  const world = worldWithHistory(-1);
  world.agents.setBehavior('web:1', { exitsAfterMs: 1_000, exitCode: 1 });
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy: { Delay: seconds(1) } } }));
  world.run(40);
  const created = world.events.filter((event) => event.includes('created')).length;
  expect(created).toBeGreaterThan(10);
  expect(world.tasks(ID)).toHaveLength(created);
});

test('never deletes a task that may still be running', () => {
  const world = worldWithHistory(1);
  const other = world.addNode();
  const { ID } = world.createService(web(2));
  world.run(5);
  world.agents.powerOff(other.ID);
  world.setState(other.ID, 'down');
  world.run(20);
  const onDownNode = world.tasks(ID).filter(({ NodeID }) => NodeID === other.ID);
  expect(onDownNode.map(({ DesiredState, Status }) => [DesiredState, Status.State])).toEqual([['shutdown', 'running']]);
  world.setState(other.ID, 'ready');
  world.agents.powerOn(other.ID);
  world.run(20);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['running', 'running']);
});
