// @slow

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { type ServiceSpec, STRATEGY_LABEL } from '../../../model/index.ts';
import { MAX_SLOTS_TOGETHER } from './one-then-all.ts';

const START_MS = 2_000;
const startFirst = { Parallelism: 1, Order: 'start-first' } as const;
const checked = { Healthcheck: { Test: ['CMD', 'check'] } };

interface Setup {
  readonly replicas?: number;
  readonly nodes?: number;
  readonly spec?: ServiceSpec;
  readonly container?: object;
  readonly isBroken?: boolean;
  readonly changesLeaderAt?: number;
}

/** Releases a version that needs two seconds to start, and describes the course of that update. */
function release({ replicas = 6, nodes = 3, spec = {}, container = checked, isBroken, changesLeaderAt = 0 }: Setup) {
  const world = new World();
  world.addNodes(nodes);
  world.agents.setBehavior('web:2', { startMs: START_MS, ...(isBroken && { exitsAfterMs: 0, exitCode: 1 }) });
  const version = (Image: string) =>
    web(replicas, {
      UpdateConfig: startFirst,
      ...spec,
      Labels: { [STRATEGY_LABEL]: 'one-then-all', ...spec.Labels },
      TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...container, Image } },
    });
  const { ID } = world.createService(version('web:1'));
  world.run(10);
  const oldTasks = new Set(world.tasks(ID).map((task) => task.ID));
  const course = { mostStarting: 0, fewestRunning: replicas, slots: new Set<number | undefined>() };
  world.store.onCommit(() => {
    const created = world.live(ID).filter((task) => !oldTasks.has(task.ID));
    const starting = created.filter(({ NodeID, Status }) => NodeID !== undefined && Status.State !== 'running');
    for (const { Slot } of created) course.slots.add(Slot);
    course.mostStarting = Math.max(course.mostStarting, starting.length);
    course.fewestRunning = Math.min(course.fewestRunning, world.running(ID).length);
  });
  world.updateService(ID, () => version('web:2'));
  if (changesLeaderAt > 0) {
    world.run(changesLeaderAt);
    world.changeLeader();
  }
  world.run(120);
  return { ...course, status: world.service(ID).UpdateStatus };
}

test('replaces one task, and then the others together', () => {
  expect(release({})).toMatchObject({ mostStarting: 5, fewestRunning: 6, status: { State: 'completed' } });
});

test('a release that fails its check reaches one slot', () => {
  expect(release({ isBroken: true })).toMatchObject({ slots: new Set([1]), status: { State: 'paused' } });
});

test('limits the tasks that start together', () => {
  expect(release({ replicas: 40 }).mostStarting).toBe(MAX_SLOTS_TOGETHER);
});

test.each<[string, Setup]>([
  ['no check', { container: {} }],
  ['the rolling strategy', { spec: { Labels: { [STRATEGY_LABEL]: 'rolling' } } }],
  ['a delay', { spec: { UpdateConfig: { ...startFirst, Delay: 1e9 } } }],
  ['stop-first', { spec: { UpdateConfig: { Parallelism: 1 } } }],
  ['a writable mount', { container: { ...checked, Mounts: [{ Type: 'bind', Source: '/srv', Target: '/data' }] } }],
])('replaces one task at a time with %s', (_name, setup) => {
  expect(release(setup)).toMatchObject({ mostStarting: 1, status: { State: 'completed' } });
});

test('the stable tasks beside a canary do not prove the new version', () => {
  const world = new World();
  world.addNodes(3);
  const version = (Image: string, Labels = {}) =>
    web(6, {
      UpdateConfig: startFirst,
      Labels: { [STRATEGY_LABEL]: 'one-then-all', ...Labels },
      TaskTemplate: { ContainerSpec: { ...checked, Image } },
    });
  const { ID } = world.createService(version('web:0'));
  world.run(10);
  world.updateService(ID, () => version('web:1'));
  world.run(60);
  world.agents.setBehavior('web:2', { startMs: 60_000 });
  world.updateService(ID, () => version('web:2', { 'ruche.update.canary': '3' }));
  world.run(10);
  expect(world.live(ID)).toHaveLength(7);
});

test('stops a task first only if no node has room, and then only one at a time', async () => {
  const sizes = fc.record({
    replicas: fc.integer({ min: 3, max: 6 }),
    spareNodes: fc.nat(3),
    changesLeaderAt: fc.nat(10),
  });
  const spec = { TaskTemplate: { Placement: { MaxReplicas: 1 } } };
  const property = fc.property(sizes, ({ replicas, spareNodes, changesLeaderAt }) => {
    const course = release({ replicas, nodes: replicas + spareNodes, spec, changesLeaderAt });
    expect(course.status?.State).toBe('completed');
    expect(course.fewestRunning).toBe(spareNodes === 0 ? replicas - 1 : replicas);
  });
  await fc.assert(property, { seed: 166, numRuns: 30 });
});
