import { expect, test } from 'vitest';
import { globalWeb, seconds, toImage, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { assert } from '../../base/index.ts';

test('a slot keeps as many tasks as the limit says, the live one among them, the youngest first', () => {
  const world = new World();
  world.addNode();
  world.agents.behave('web:1', { endsAfterMs: 1_000, exitCode: 1 });
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy: { Delay: seconds(1) } } }));
  world.run(60);
  const tasks = world.tasks(ID);
  expect(tasks).toHaveLength(5);
  expect(world.live(ID)).toEqual(tasks.slice(-1));
});

test('with MaxAttempts the history is long enough to count them', () => {
  const world = new World();
  world.addNode();
  world.agents.behave('web:1', { endsAfterMs: 100, exitCode: 1 });
  const RestartPolicy = { Delay: 0, MaxAttempts: 2 };
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy } }));
  world.run(60);
  expect(world.tasks(ID)).toHaveLength(3);
});

test('so it is while an old task runs on beside the attempts', () => {
  const world = new World();
  world.addNode();
  const RestartPolicy = { Delay: seconds(1), MaxAttempts: 2 };
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy } }));
  world.run(10);
  world.agents.behave('web:2', { missing: true });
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
  ['runs on beside them', 60],
  ['ends after some of them', 3],
])('so it is while a task that was told to stop %s', (_what, stopSeconds) => {
  const world = new World();
  world.addNode();
  world.agents.behave('web:1', { stopMs: stopSeconds * 1_000 });
  const RestartPolicy = { Delay: seconds(1), MaxAttempts: 2 };
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy } }));
  world.run(10);
  world.agents.behave('web:2', { missing: true });
  world.updateService(ID, toImage('web:2'));
  world.transcript();
  world.run(55);
  expect(world.transcript().filter((line) => line.includes('created'))).toHaveLength(3);
});

test('so it is on a node of a global service that goes and comes back', () => {
  const world = new World();
  const node = world.addNode();
  const RestartPolicy = { Delay: seconds(1), MaxAttempts: 2 };
  const { ID } = world.createService(globalWeb({ TaskTemplate: { RestartPolicy } }));
  const fail = () => {
    world.run(10);
    for (const task of world.running(ID)) world.agents.end(task, 1);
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

/** A swarm whose operator asks for another history. */
function worldWithHistory(limit: number): World {
  const world = new World();
  world.addNode();
  const cluster = world.view.cluster();
  assert(cluster !== undefined, 'a swarm');
  const Spec = { ...cluster.Spec, Orchestration: { TaskHistoryRetentionLimit: limit } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object: { ...cluster, Spec } }] }]);
  return world;
}

test.each([
  [0, 1],
  [1, 1],
  [2, 2],
])('a limit of %i leaves %i, of which one is live', (limit, left) => {
  const world = worldWithHistory(limit);
  world.agents.behave('web:1', { endsAfterMs: 1_000, exitCode: 1 });
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy: { Delay: seconds(1) } } }));
  world.run(20);
  expect(world.tasks(ID)).toHaveLength(left);
  expect(world.live(ID)).toHaveLength(1);
});

test('a negative limit keeps all', () => {
  const world = worldWithHistory(-1);
  world.agents.behave('web:1', { endsAfterMs: 1_000, exitCode: 1 });
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy: { Delay: seconds(1) } } }));
  world.run(40);
  const made = world.events.filter((event) => event.includes('created')).length;
  expect(made).toBeGreaterThan(10);
  expect(world.tasks(ID)).toHaveLength(made);
});

test('what may still run is not deleted, however long the history is', () => {
  const world = worldWithHistory(1);
  const other = world.addNode();
  const { ID } = world.createService(web(2));
  world.run(5);
  world.agents.powerOff(other.ID);
  world.setState(other.ID, 'down');
  world.run(20);
  const away = world.tasks(ID).filter(({ NodeID }) => NodeID === other.ID);
  expect(away.map(({ DesiredState, Status }) => [DesiredState, Status.State])).toEqual([['shutdown', 'running']]);
  world.setState(other.ID, 'ready');
  world.agents.powerOn(other.ID);
  world.run(20);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(['running', 'running']);
});
