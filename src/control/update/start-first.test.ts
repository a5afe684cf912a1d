import { expect, test } from 'vitest';
import { settledWorld } from '../../../test/support/control/settled.ts';
import { globalWeb, seconds, toImage, toImageWith, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { takeAll } from '../runtime/steps.ts';
import { updateLoop } from './loop.ts';

test('start-first: the old task stops when the new one runs', () => {
  const { world, ID } = settledWorld(1);
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first' }));
  world.run(20);
  expect(world.transcript()).toEqual([
    '10 updating: update in progress',
    '10 web.1.b created, desired running',
    '11 web.1.b running',
    '11 web.1.a desired shutdown',
    '12 web.1.a shutdown',
    '16 completed: update completed',
  ]);
});

test('start-first: a slot whose task is about to leave its node has two tasks wanted at most', () => {
  const world = new World();
  world.addNodes(3);
  const { ID } = world.createService(web(1, { UpdateConfig: { Order: 'start-first' } }));
  world.run(10);
  const [old] = world.running(ID);
  world.setAvailability(old?.NodeID ?? ('' as never), 'drain');
  world.settle();
  const wanted = () => world.tasks(ID).filter(({ DesiredState }) => DesiredState === 'running');
  expect(wanted()).toHaveLength(2);
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first' }));
  world.settle();
  expect(wanted()).toHaveLength(2);
  expect(wanted()).toContainEqual(expect.objectContaining({ ID: old?.ID }));
  world.run(30);
  expect(world.live(ID)).toHaveLength(1);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('start-first: a new task that fails does not cost the old one', () => {
  const { world, ID } = settledWorld(1);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first' }));
  world.run(60);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  expect(world.running(ID)).toHaveLength(1);
});

test('start-first: a new task that was turned down, and is made again, takes its slot over also once the roll-out went on to its end', () => {
  const { world, ID } = settledWorld(1);
  world.agents.behave('web:2', { missing: true });
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first', FailureAction: 'continue' }));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  expect(world.running(ID)).toHaveLength(1);
  world.changeLeader();
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  world.agents.behave('web:2', {});
  world.run(60);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  const version = world.service(ID).Internal.SpecVersion;
  expect(world.live(ID).map(({ Internal, Status }) => [Internal.SpecVersion, Status.State])).toEqual([
    [version, 'running'],
  ]);
});

test('a start-first roll-out that is paused in the middle still ends its hand-over: a slot does not keep two tasks', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1));
  world.run(5);
  world.agents.behave('web:2', { missing: true });
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first', FailureAction: 'pause', Parallelism: 1 }));
  world.run(5);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([1]);
  world.agents.behave('web:2', {});
  world.run(30);
  expect(world.live(ID)).toHaveLength(1);
  expect(world.running(ID)).toHaveLength(1);
});

test('of many slots in hand-over only those are looked at in which something changed', () => {
  const world = new World(1, { isBare: true });
  world.addNodes(4, { cpus: 1e6, memoryMiB: 1e6 });
  const { ID } = world.createService(web(300));
  world.settle();
  const run = (tasks: readonly Task[]) => {
    const changes = tasks.map((task) => {
      const object: Task = { ...task, Status: { ...task.Status, State: 'running' } };
      return { kind: 'put', table: 'task', object } as const;
    });
    world.apply([{ preconditions: [], changes }]);
  };
  run(world.tasks(ID));
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first', Parallelism: 0 }));
  world.settle();
  expect(world.live(ID)).toHaveLength(600);
  const loop = updateLoop();
  let looked = 0;
  const view = new Proxy<View>(world.view, {
    get(target, name) {
      if (name === 'tasksOfSlot') looked++;
      const member: unknown = Reflect.get(target, name, target);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
  const act = () => loop.act(view, { now: world.clock.now(), random: world.random });
  takeAll(loop.start(view));
  expect(act()).toEqual([]);
  world.store.onCommit((commit) => loop.mark(commit));
  looked = 0;
  run(world.live(ID).filter(({ Slot, Status }) => Slot === 7 && Status.State === 'assigned'));
  expect(act()).toHaveLength(1);
  expect(looked).toBeLessThan(10);
});

test('start-first: an old task of a global service that fails beside its new one is not followed by a third, nor costs that an attempt', () => {
  const world = new World();
  world.addNode();
  const RestartPolicy = { MaxAttempts: 1, Delay: seconds(5) };
  const { ID } = world.createService(globalWeb({ TaskTemplate: { RestartPolicy } }));
  world.run(10);
  const fail = () => {
    for (const task of world.running(ID)) world.agents.end(task, 1);
  };
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first' }));
  world.settle();
  world.transcript();
  fail();
  world.run(20);
  expect(world.transcript().filter((line) => line.includes('created'))).toEqual([]);
  fail();
  world.run(10);
  expect(world.running(ID)).toHaveLength(1);
});

test('start-first: a new task that failed while its node was paused is made again when the node is active, also during the roll-out', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(globalWeb());
  world.run(10);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  const config = { Order: 'start-first', FailureAction: 'continue', Parallelism: 1, Delay: seconds(30) } as const;
  world.updateService(ID, toImageWith('web:2', config));
  world.settle();
  const node = world.live(ID).find((task) => task.Internal.ByUpdate)?.NodeID ?? ('' as never);
  world.setAvailability(node, 'pause');
  world.run(10);
  expect(world.live(ID)).toHaveLength(2);
  world.agents.behave('web:2', {});
  world.setAvailability(node, 'active');
  expect(world.service(ID).UpdateStatus?.State).toBe('updating');
  world.run(120);
  const { Internal, UpdateStatus } = world.service(ID);
  expect(UpdateStatus?.State).toBe('completed');
  expect(world.live(ID).map((task) => task.Internal.SpecVersion)).toEqual([Internal.SpecVersion, Internal.SpecVersion]);
});

test('start-first: when that one fails as well, its node counts once against the ratio', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(globalWeb());
  world.run(10);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  const config = { Order: 'start-first', MaxFailureRatio: 0.5, Parallelism: 1, Delay: seconds(30) } as const;
  world.updateService(ID, toImageWith('web:2', config));
  world.settle();
  const node = world.live(ID).find((task) => task.Internal.ByUpdate)?.NodeID ?? ('' as never);
  const made = () => world.tasks(ID).filter((task) => task.Internal.ByUpdate && task.NodeID === node);
  world.setAvailability(node, 'pause');
  world.run(10);
  world.agents.behave('web:2', {});
  world.run(25);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  world.setAvailability(node, 'active');
  world.run(30);
  expect(made().map(({ Status }) => Status.State)).toEqual(['failed', 'failed']);
  expect(world.service(ID).Internal.Rollout?.Failed).toHaveLength(1);
  expect(world.service(ID).UpdateStatus?.State).not.toBe('paused');
});

// Found by the simulator, seed 39 with three managers.
test('start-first: a new task that was given up before it ran, its node being away for a moment, is made again', () => {
  const world = new World();
  const { ID: node } = world.addNode();
  const service = world.createService({
    ...globalWeb(),
    Labels: { 'ruche.unreachable.timeout': '1m' },
    UpdateConfig: { Parallelism: 1, Order: 'start-first' },
  });
  world.run(10);
  world.updateService(service.ID, toImage('web:2'));
  world.settle();
  world.setState(node, 'down');
  world.settle();
  world.setState(node, 'ready');
  world.run(20);
  const { Internal, UpdateStatus } = world.service(service.ID);
  expect(UpdateStatus?.State).toBe('completed');
  expect(world.running(service.ID).map((task) => task.Internal.SpecVersion)).toEqual([Internal.SpecVersion]);
});

test('a start-first roll-back that is paused leaves the slot the task that runs, whatever order updates have', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(2, { RollbackConfig: { Parallelism: 1, Order: 'start-first' } }));
  world.run(10);
  world.updateService(ID, toImage('web:2'));
  world.run(60);
  world.agents.behave('web:1', { missing: true });
  world.rollBackService(ID);
  world.run(60);
  expect([world.service(ID).UpdateStatus?.State, world.running(ID).length]).toEqual(['rollback_paused', 2]);
});
