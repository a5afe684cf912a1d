import { expect, test } from 'vitest';
import { settledWorld } from '../../../../test/support/control/settled.ts';
import { globalWeb, seconds, toImage, toImageWith, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { runSteps } from '../../runtime/steps.ts';
import { updateLoop } from './loop.ts';

test('start-first: stops the old task once the new one is running', () => {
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

test('start-first: a slot with a migrating task never has more than two tasks in desired state running', () => {
  const world = new World();
  world.addNodes(3);
  const { ID } = world.createService(web(1, { UpdateConfig: { Order: 'start-first' } }));
  world.run(10);
  const [old] = world.running(ID);
  world.setAvailability(old?.NodeID ?? ('' as never), 'drain');
  world.settle();
  const desiredRunning = () => world.tasks(ID).filter(({ DesiredState }) => DesiredState === 'running');
  expect(desiredRunning()).toHaveLength(2);
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first' }));
  world.settle();
  expect(desiredRunning()).toHaveLength(2);
  expect(desiredRunning()).toContainEqual(expect.objectContaining({ ID: old?.ID }));
  world.run(30);
  expect(world.live(ID)).toHaveLength(1);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('start-first: keeps the old task if the new one fails', () => {
  const { world, ID } = settledWorld(1);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first' }));
  world.run(60);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  expect(world.running(ID)).toHaveLength(1);
});

test('start-first: the replacement of a rejected task takes over the slot even after the update has completed', () => {
  const { world, ID } = settledWorld(1);
  world.agents.setBehavior('web:2', { missing: true });
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first', FailureAction: 'continue' }));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  expect(world.running(ID)).toHaveLength(1);
  world.changeLeader();
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  world.agents.setBehavior('web:2', {});
  world.run(60);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  const version = world.service(ID).Internal.SpecVersion;
  expect(world.live(ID).map(({ Internal, Status }) => [Internal.SpecVersion, Status.State])).toEqual([
    [version, 'running'],
  ]);
});

test('start-first: a paused update still resolves a slot with two tasks', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1));
  world.run(5);
  world.agents.setBehavior('web:2', { missing: true });
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first', FailureAction: 'pause', Parallelism: 1 }));
  world.run(5);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([1]);
  world.agents.setBehavior('web:2', {});
  world.run(30);
  expect(world.live(ID)).toHaveLength(1);
  expect(world.running(ID)).toHaveLength(1);
});

test('reads only the overlapping slots that changed', () => {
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
  let slotReads = 0;
  const view = new Proxy<View>(world.view, {
    get(target, name) {
      if (name === 'tasksOfSlot') slotReads++;
      const member: unknown = Reflect.get(target, name, target);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
  const reconcile = () => loop.reconcile(view, { now: world.clock.now(), random: world.random });
  runSteps(loop.start(view));
  expect(reconcile()).toEqual([]);
  world.store.onCommit((commit) => loop.mark(commit));
  slotReads = 0;
  run(world.live(ID).filter(({ Slot, Status }) => Slot === 7 && Status.State === 'assigned'));
  expect(reconcile()).toHaveLength(1);
  expect(slotReads).toBeLessThan(10);
});

test('start-first: an old global task that fails next to its replacement is not restarted and uses no restart attempt', () => {
  const world = new World();
  world.addNode();
  const RestartPolicy = { MaxAttempts: 1, Delay: seconds(5) };
  const { ID } = world.createService(globalWeb({ TaskTemplate: { RestartPolicy } }));
  world.run(10);
  const fail = () => {
    for (const task of world.running(ID)) world.agents.exit(task, 1);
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

test('start-first: recreates a new task that failed on a paused node when the node becomes active during the update', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(globalWeb());
  world.run(10);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
  const config = { Order: 'start-first', FailureAction: 'continue', Parallelism: 1, Delay: seconds(30) } as const;
  world.updateService(ID, toImageWith('web:2', config));
  world.settle();
  const node = world.live(ID).find((task) => task.Internal.ByUpdate)?.NodeID ?? ('' as never);
  world.setAvailability(node, 'pause');
  world.run(10);
  expect(world.live(ID)).toHaveLength(2);
  world.agents.setBehavior('web:2', {});
  world.setAvailability(node, 'active');
  expect(world.service(ID).UpdateStatus?.State).toBe('updating');
  world.run(120);
  const { Internal, UpdateStatus } = world.service(ID);
  expect(UpdateStatus?.State).toBe('completed');
  expect(world.live(ID).map((task) => task.Internal.SpecVersion)).toEqual([Internal.SpecVersion, Internal.SpecVersion]);
});

test('start-first: a node whose new task fails twice counts once against the failure ratio', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(globalWeb());
  world.run(10);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
  const config = { Order: 'start-first', MaxFailureRatio: 0.5, Parallelism: 1, Delay: seconds(30) } as const;
  world.updateService(ID, toImageWith('web:2', config));
  world.settle();
  const node = world.live(ID).find((task) => task.Internal.ByUpdate)?.NodeID ?? ('' as never);
  const updateTasks = () => world.tasks(ID).filter((task) => task.Internal.ByUpdate && task.NodeID === node);
  world.setAvailability(node, 'pause');
  world.run(10);
  world.agents.setBehavior('web:2', {});
  world.run(25);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
  world.setAvailability(node, 'active');
  world.run(30);
  expect(updateTasks().map(({ Status }) => Status.State)).toEqual(['failed', 'failed']);
  expect(world.service(ID).Internal.Rollout?.Failed).toHaveLength(1);
  expect(world.service(ID).UpdateStatus?.State).not.toBe('paused');
});

// Found by the simulator, seed 39 with three managers.
test('start-first: recreates a new task that was abandoned before it ran because its node was briefly down', () => {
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

test('a paused start-first rollback keeps the running task, regardless of the update order', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(2, { RollbackConfig: { Parallelism: 1, Order: 'start-first' } }));
  world.run(10);
  world.updateService(ID, toImage('web:2'));
  world.run(60);
  world.agents.setBehavior('web:1', { missing: true });
  world.rollBackService(ID);
  world.run(60);
  expect([world.service(ID).UpdateStatus?.State, world.running(ID).length]).toEqual(['rollback_paused', 2]);
});
