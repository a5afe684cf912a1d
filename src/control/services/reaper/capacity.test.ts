// @slow

import { expect, test } from 'vitest';
import { seconds, toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { assert } from '../../../base/index.ts';
import { replicaState } from '../../replicas/state/index.ts';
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

/** Returns a cluster that never stops trimming, because its running tasks alone exceed the capacity. */
function overfullCluster(): World {
  const world = new World();
  world.addNode(SMALL_MANAGER);
  world.createService(web(70));
  return world;
}

function setHistoryLimit(world: World, TaskHistoryRetentionLimit: number): void {
  const cluster = world.view.cluster();
  assert(cluster !== undefined, 'the cluster must exist');
  const Spec = { ...cluster.Spec, Orchestration: { TaskHistoryRetentionLimit } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object: { ...cluster, Spec } }] }]);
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
  setHistoryLimit(world, -1);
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
  const world = overfullCluster();
  world.agents.setBehavior('crash:1', { exitsAfterMs: 100, exitCode: 1 });
  const TaskTemplate = { ContainerSpec: { Image: 'crash:1' }, RestartPolicy: { Delay: 0, MaxAttempts: 2 } };
  const { ID } = world.createService({ ...web(1, { TaskTemplate }), Name: 'crash' });
  world.run(120);
  expect(world.tasks(ID)).toHaveLength(3);
  expect(world.live(ID)).toEqual([]);
});

test.each([
  { limit: 5, tasks: 4, reason: 'crash-loop' },
  { limit: -1, tasks: 4, reason: 'crash-loop' },
  { limit: 2, tasks: 2, reason: 'starting' },
])('keeps the exits that prove a crash loop while trimming, within the limit of $limit', ({ limit, tasks, reason }) => {
  const world = overfullCluster();
  setHistoryLimit(world, limit);
  world.agents.setBehavior('crash:1', { exitsAfterMs: 100, exitCode: 1 });
  const TaskTemplate = { ContainerSpec: { Image: 'crash:1' }, RestartPolicy: { Delay: seconds(20) } };
  const { ID } = world.createService({ ...web(1, { TaskTemplate }), Name: 'crash' });
  world.run(135);
  expect(world.tasks(ID)).toHaveLength(tasks);
  const observation = { since: 0, now: world.clock.now(), version: 'any' } as const;
  expect(replicaState(world.view, world.service(ID), world.tasks(ID), observation)).toMatchObject({ reason });
});

test("ignores a manager's offer to tasks, and a manager that reports nothing else", () => {
  const world = new World();
  const { ID } = world.addNode({ role: 'manager', memoryMiB: 1_024 });
  const Resources = { MemoryBytes: 2 ** 20 };
  world.changeNode(ID, (node) => ({ ...node, Description: { ...node.Description, Resources } }));
  expect(taskCapacity(world.store)?.tasks).toBe(65_536);
  world.changeNode(ID, (node) => ({ ...node, Description: { Resources } }));
  expect(taskCapacity(world.store)).toBeUndefined();
});
