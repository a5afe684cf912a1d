import { expect, test } from 'vitest';
import { seconds, toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { assert } from '../../../base/index.ts';
import { taskCapacity } from './capacity.ts';

/** A manager with 1 MiB has a capacity of 64 tasks. */
const SMALL_MANAGER = { role: 'manager', memoryMiB: 1 } as const;

/** Returns a cluster whose 20 slots each have a running task and four stopped ones. */
function clusterWithHistory() {
  const world = new World();
  world.addNode({ role: 'manager' });
  const { ID } = world.createService(web(20, { UpdateConfig: { Parallelism: 0 } }));
  for (const version of [2, 3, 4, 5]) {
    world.run(60);
    world.updateService(ID, toImage(`web:${version}`));
  }
  world.run(60);
  expect(world.tasks(ID)).toHaveLength(100);
  return { world, ID };
}

test('the capacity is that of the smallest manager that has reported its memory', () => {
  const world = new World();
  world.addNode({ memoryMiB: 1 });
  world.addNode({ role: 'manager', memoryMiB: 0 });
  expect(taskCapacity(world.store)).toBeUndefined();
  world.addNode({ role: 'manager', memoryMiB: 8_192 });
  const { ID } = world.addNode({ role: 'manager', memoryMiB: 1_024 });
  expect(taskCapacity(world.store)).toMatchObject({ tasks: 65_536, manager: { ID } });
});

test('trims the history of idle slots when a smaller manager joins, and keeps the running tasks', () => {
  const { world, ID } = clusterWithHistory();
  const running = world.running(ID);
  world.addNode(SMALL_MANAGER);
  world.run(60);
  expect(world.tasks(ID).length).toBeLessThanOrEqual(64 * 0.8);
  expect(world.running(ID)).toEqual(running);
});

test('bounds an unlimited history', () => {
  const world = new World();
  world.addNode(SMALL_MANAGER);
  const cluster = world.view.cluster();
  assert(cluster !== undefined, 'the cluster must exist');
  const Spec = { ...cluster.Spec, Orchestration: { TaskHistoryRetentionLimit: -1 } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object: { ...cluster, Spec } }] }]);
  world.agents.setBehavior('web:1', { exitsAfterMs: 100, exitCode: 1 });
  const { ID } = world.createService(web(5, { TaskTemplate: { RestartPolicy: { Delay: seconds(1) } } }));
  const counts = Array.from({ length: 300 }, () => {
    world.run(1);
    return world.tasks(ID).length;
  });
  expect(Math.max(...counts)).toBeGreaterThan(55);
  expect(Math.max(...counts)).toBeLessThanOrEqual(64);
});

test('still counts restart attempts while the running tasks alone exceed the capacity', () => {
  const world = new World();
  world.addNode(SMALL_MANAGER);
  world.createService(web(70));
  world.agents.setBehavior('crash:1', { exitsAfterMs: 100, exitCode: 1 });
  const TaskTemplate = { ContainerSpec: { Image: 'crash:1' }, RestartPolicy: { Delay: 0, MaxAttempts: 2 } };
  const { ID } = world.createService({ ...web(1, { TaskTemplate }), Name: 'crash' });
  world.run(120);
  expect(world.tasks(ID)).toHaveLength(3);
  expect(world.live(ID)).toEqual([]);
});
