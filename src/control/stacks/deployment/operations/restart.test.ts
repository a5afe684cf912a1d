// @slow

import { expect, test } from 'vitest';
import { job, StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import { planDeployment, unrestrictedCaller } from '../index.ts';
import { latestOperations } from '../revisions/deployments.ts';

const db = service('db', 'db:1');
const web = service('web', 'web:1', { after: { db: 'started' } });
const CRASH = { exitsAfterMs: 1_000, exitCode: 1 };

test('restarts one service at a time after its dependencies, through elections, and adds no revision', () => {
  const world = new StackWorld();
  world.deploy([db, web]);
  const [oldDb, oldWeb] = [world.taskIds('db'), world.taskIds('web')];
  world.startRestart('web', 'db');
  const { State } = world.finishOperation(() => {
    world.changeLeader();
    if (world.named('db').UpdateStatus?.State !== 'completed') expect(world.taskIds('web')).toEqual(oldWeb);
  });
  expect(State).toBe('succeeded');
  for (const [key, old] of [
    ['db', oldDb],
    ['web', oldWeb],
  ] as const)
    expect(world.taskIds(key).filter((id) => !old.includes(id))).toHaveLength(1);
  expect([world.stack.History.length, world.start([db, web]).transaction]).toEqual([1, undefined]);
});

test('after the first service, the monitor periods overlap, but only one service is down at a time', () => {
  const world = new StackWorld();
  const keys = ['a', 'b', 'c', 'd'];
  const patient = { UpdateConfig: { Order: 'stop-first', Monitor: 60e9 } } as const;
  world.deploy([
    ...keys.map((key) => service(key, 'app:1', patient)),
    service('e', 'app:1', { after: { b: 'started' } }),
  ]);
  world.agents.setBehavior('app:1', { startMs: 3_000 });
  const isUpdating = (key: string) => world.named(key).UpdateStatus?.State === 'updating';
  const phases = new Set<string>();
  world.startRestart(...keys, 'e');
  const { State } = world.finishOperation(() => {
    phases.add([...keys, 'e'].filter(isUpdating).join(''));
    expect(keys.filter((key) => world.running(world.named(key).ID).length === 0).length).toBeLessThan(2);
  });
  expect(State).toBe('succeeded');
  expect(phases).toContain('bcd');
  expect([...phases].filter((phase) => /a.|b.*e/.test(phase))).toEqual([]);
});

test('a failure spares the remaining services, and names them', () => {
  const world = new StackWorld();
  world.deploy([db, web]);
  const tasks = world.taskIds('web');
  world.agents.setBehavior('db:1', CRASH);
  world.startRestart('db', 'web');
  expect(world.finishOperation()).toMatchObject({
    State: 'failed',
    Failure: { Service: 'shop_db' },
    Notes: ['Not restarted: shop_web.'],
  });
  expect(world.taskIds('web')).toEqual(tasks);
});

test('fails if it takes down a neighbor that has no restart policy', () => {
  const world = new StackWorld();
  world.deploy([db, service('web', 'web:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } })]);
  world.startRestart('db');
  world.run(1);
  world.agents.exit(world.assignedTask(world.named('web').ID), 1);
  expect(world.finishOperation()).toMatchObject({ State: 'failed', Failure: { Service: 'shop_web' } });
});

test('fails if a server without a restart policy exits with code 0', () => {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } })]);
  world.run(60);
  world.agents.setBehavior('web:1', { exitsAfterMs: 1_000, completes: true });
  world.startRestart('web');
  expect(world.finishOperation().Failure?.Message).toContain('exited immediately with code 0');
});

test.each([
  [job('seed', 'job:1'), 0, 'succeeded'],
  [job('seed', 'job:1'), 1, 'failed'],
  [service('seed', 'job:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }), 0, 'succeeded'],
  [service('seed', 'job:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }), 1, 'failed'],
])('a repeated job or one-shot service ends with its task (%#)', (seed, exitCode, state) => {
  const world = new StackWorld();
  world.deploy([seed]);
  world.agents.setBehavior('job:1', { exitsAfterMs: 20_000, exitCode });
  world.startRestart('seed');
  world.run(15);
  expect(world.lastOperation.Deployment.Phase).toBe('rollout');
  expect(world.finishOperation().State).toBe(state);
});

test('a deployment waits for a restart, unless that is failing', () => {
  const world = new StackWorld();
  world.deploy([db, web]);
  world.agents.setBehavior('db:1', { startMs: 600_000 });
  world.startRestart('db');
  world.run(5);
  const fix = [service('db', 'db:2'), web];
  expect(() => world.start(fix)).toThrow('a restart is still in progress');
  world.run(40);
  expect(world.deploy(fix).State).toBe('succeeded');
  expect(world.lastOperation.History).toMatchObject([{ State: 'failed' }]);
});

test('restarts exclude each other and a deployment only if they change the same service', () => {
  const world = new StackWorld();
  world.deploy([db, web]);
  world.start([db, service('web', 'slow:1')]);
  world.run(5);
  expect(() => world.startRestart('web')).toThrow();
  world.startRestart('db');
  expect(() => world.startRestart('db')).toThrow('a restart is still in progress');
  expect([world.finishOperation().State, world.finish().State]).toEqual(['succeeded', 'succeeded']);
});

test('of a deployment and a restart that are decided on the same state, only one commits', () => {
  const world = new StackWorld();
  world.deploy([db, web]);
  const inputs = { now: world.clock.now(), random: world.random, caller: unrestrictedCaller() };
  const { transaction } = planDeployment(world.view, { kind: 'removal', stack: 'shop' }, inputs).submission;
  world.startRestart('db');
  expect(transaction?.preconditions).toContainEqual({ kind: 'absent', table: 'operation', id: world.lastOperation.ID });
});

test('a failed restart is the latest change of its stack until the next deployment', () => {
  const world = new StackWorld();
  const latest = (stack = 'shop') => latestOperations(world.view, stack).map(({ History }) => History.at(-1)?.State);
  world.deploy([db]);
  expect(latest()).toEqual([]);
  world.agents.setBehavior('db:1', CRASH);
  world.startRestart('db');
  expect(latest()).toEqual(['deploying']);
  world.finishOperation();
  expect([latest(), latest('blog')]).toEqual([['failed'], []]);
  world.start([service('db', 'db:2')]);
  expect(latest()).toEqual([]);
  world.finish();
  expect(latest()).toEqual([]);
});
