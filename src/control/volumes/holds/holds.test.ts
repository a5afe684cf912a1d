import { expect, test } from 'vitest';
import { globalWeb, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { ServiceSpec } from '../../../model/index.ts';
import { slotKeyOf } from '../../replicas/tasks/index.ts';
import { holdCreation, holdRelease, holdStatus } from './index.ts';

/** Runs a service on two nodes, and holds the slot of its first task. */
function holdFirstTask(spec: ServiceSpec, seed = 1) {
  const world = new World(seed);
  world.addNodes(2);
  const { ID } = world.createService(spec);
  world.run(10);
  const task = world.assignedTask(ID);
  const hold = holdCreation(world.view, 'test', { Slots: [slotKeyOf(task)], Reason: 'a test' }, world.clock.now());
  world.apply([{ preconditions: [], changes: [hold] }]);
  const release = () => world.apply([{ preconditions: [], changes: holdRelease(world.view, 'test') }]);
  const liveInSlot = () => world.live(ID).filter((other) => slotKeyOf(other) === slotKeyOf(task));
  return { world, ID, task, release, liveInSlot };
}

test.each([
  ['replicated', web(2)],
  ['global', globalWeb()],
])('stops only the held slot of a %s service, and starts it again after the release', (_mode, spec) => {
  const { world, ID, task, release, liveInSlot } = holdFirstTask(spec);
  expect(holdStatus(world.view, 'test')?.stopping.map((one) => one.ID)).toEqual([task.ID]);
  world.run(600);
  expect(holdStatus(world.view, 'test')).toEqual({ stopping: [], unreachable: [] });
  expect(world.running(ID)).toHaveLength(1);
  expect(liveInSlot()).toMatchObject([{ Status: { State: 'pending', Err: 'waiting for a test' } }]);
  release();
  world.run(10);
  expect(world.running(ID).map(({ Status }) => Status.Err)).toEqual([undefined, undefined]);
});

test.each([1, 2, 3, 4, 5])('keeps a slot stopped through updates, new leaders and dropped writes (seed %i)', (seed) => {
  const { world, ID, release, liveInSlot } = holdFirstTask(web(1), seed);
  world.shouldDrop = () => (world.random.bytes(1)[0] ?? 0) < 80;
  world.run(30);
  for (const Order of ['stop-first', 'start-first'] as const) {
    world.updateService(ID, (spec) => ({
      ...spec,
      UpdateConfig: { Order },
      TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: (Number(spec.TaskTemplate?.ForceUpdate) || 0) + 1 },
    }));
    world.run(30);
    world.changeLeader();
    world.run(30);
    expect(liveInSlot().map(({ NodeID }) => NodeID)).toEqual([undefined]);
  }
  release();
  world.run(60);
  expect(world.running(ID)).toHaveLength(1);
});

test('reports a task on a node that is down as unreachable, not as stopped', () => {
  const { world, task } = holdFirstTask(web(1));
  world.loseNode(task.NodeID);
  world.run(10);
  expect(holdStatus(world.view, 'test')).toMatchObject({ stopping: [], unreachable: [{ ID: task.ID }] });
});
