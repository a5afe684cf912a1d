// @slow

import { expect, test } from 'vitest';
import { toReplicas } from '../../../../../test/support/control/specs.ts';
import { job, Labels, StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import { payloadOf, type ServiceSpec, type StackRequest } from '../../../../model/index.ts';
import { currentOperationOf, finishLimits } from '../../../network/ingress/index.ts';
import { contentDigest } from '../../../services/rotated/index.ts';
import { payloadCreation, payloadRemoval, serviceRollback } from '../../../services/writes/index.ts';
import { cancelDeployment } from '../rollout/fail-deployment.ts';

const container = { Secrets: [{ SecretName: 'shop_key', File: { Name: 'key', Mode: 0o400 } }] };
const web = (image = 'web:1') => service('web', image, { container });
const file = (value: string): StackRequest => ({ Secrets: [{ Name: 'shop_key', Labels, Data: btoa(value) }] });
const names = (world: StackWorld) => Array.from(world.view.list('secret'), ({ Spec }) => Spec.Name).sort();
const contextOf = (world: StackWorld) => ({ now: world.clock.now(), random: world.random });

function mounted(world: StackWorld, key = 'web'): string {
  const [reference] = world.named(key).Spec.TaskTemplate?.ContainerSpec?.Secrets ?? [];
  expect(reference?.File).toMatchObject({ Name: 'key', Mode: 0o400 });
  return atob(payloadOf(world.view.get('secret', reference?.SecretID ?? '') ?? expect.unreachable()).Data);
}

function rotate(world: StackWorld, value: string): void {
  world.startRotation(value);
  expect(world.finishOperation().State).toBe('succeeded');
}

test('an unchanged file keeps a rotation and changes nothing, but an edited file replaces it', () => {
  const world = new StackWorld();
  world.deploy([web()], file('one'));
  for (const value of ['second', 'third', 'fourth']) rotate(world, value);
  expect([mounted(world), names(world)]).toEqual(['fourth', ['shop_key.v3', 'shop_key.v4']]);
  for (const value of ['one', 'second', 'fourth'])
    expect(world.start([web()], file(value)).transaction).toBeUndefined();
  world.deploy([web('web:2')], file('one'));
  expect([mounted(world), names(world)]).toEqual(['fourth', ['shop_key.v4']]);
  expect(world.stack.History.map(({ Origin }) => Origin)).toEqual(['deploy', 'deploy']);
  world.deploy([web('web:2')], file('edited'));
  expect(mounted(world)).toBe('edited');
});

test('no rollback returns to a content from before a rotation', () => {
  const world = new StackWorld();
  world.deploy([web()], file('one'));
  world.deploy([web('web:2')], file('two'));
  rotate(world, 'rotated');
  expect([world.deploy([web('missing:1')], file('edited')).State, mounted(world)]).toEqual(['rolled-back', 'rotated']);
  expect([world.rollBack(1).State, world.images.web, mounted(world)]).toEqual(['succeeded', 'web:1', 'rotated']);
  rotate(world, 'again');
  expect([world.rollBack(2).State, world.images.web, mounted(world)]).toEqual(['succeeded', 'web:2', 'again']);
  expect(names(world)).toHaveLength(1);
});

test('a rotated version goes with the last revision that needs it', () => {
  const world = new StackWorld();
  world.deploy([web()], file('one'));
  rotate(world, 'rotated');
  for (let release = 1; release < 10; release++) world.deploy([web(`web:${release}`)], file('edited'));
  expect(names(world)).toEqual(['shop_key.v2', 'shop_key.v3']);
  world.deploy([web('web:10')], file('edited'));
  expect(names(world)).toEqual(['shop_key.v3']);
});

test('a stack follows the rotation of an external secret, also after the first version is removed', () => {
  const world = new StackWorld();
  const spec = { Name: 'shop_key', Data: btoa('one') };
  world.apply([payloadCreation(world.view, 'secret', spec, contextOf(world)).transaction]);
  world.deploy([web()]);
  rotate(world, 'rotated');
  world.deploy([web('web:2')]);
  expect([mounted(world), names(world)]).toEqual(['rotated', ['shop_key', 'shop_key.v2']]);
  world.apply([
    payloadRemoval(world.view, 'secret', world.view.byName('secret', 'shop_key')[0] ?? expect.unreachable()),
  ]);
  expect(world.start([web('web:2')]).transaction).toBeUndefined();
  expect([world.rollBack(1).State, mounted(world)]).toEqual(['succeeded', 'rotated']);
});

test('a rotation does not run a job again, and the next deployment still retries one that has failed', () => {
  const world = new StackWorld();
  const jobs = [
    job('good', 'job:1', { container }),
    job('bad', 'job:bad', { container, after: { good: 'completed' } }),
  ];
  world.deploy(jobs, file('one'));
  const tasks = [world.taskIds('good'), world.taskIds('bad')];
  rotate(world, 'rotated');
  expect([mounted(world, 'good'), world.taskIds('good'), world.taskIds('bad')]).toEqual(['rotated', ...tasks]);
  expect(world.start(jobs, file('one')).changes.at(-1)).toMatchObject({ action: 'run', reason: 'it has failed' });
});

test('a rotation replaces the certificate of a route', () => {
  const world = new StackWorld();
  world.createNetwork({ Name: 'ingress', Ingress: true });
  const route = { 'ruche.http.host': 'example.com', 'ruche.http.port': '80', 'ruche.http.tls': 'secret:shop_key' };
  const routed = [service('web', 'web:1', { Labels: route })];
  world.deploy(routed, file('one'));
  rotate(world, 'rotated');
  expect(world.named('web').Spec.Labels?.['ruche.http.tls']).toBe('secret:shop_key.v2');
  expect(world.start(routed, file('one')).transaction).toBeUndefined();
});

test('a rotation of many services takes several transactions, and has one version', () => {
  const world = new StackWorld();
  const Mode = { Replicated: { Replicas: 0 } };
  const keys = Array.from({ length: 50 }, (_, index) => `web${index}`);
  world.deploy(
    keys.map((key) => service(key, 'web:1', { container, Mode })),
    file('one'),
  );
  rotate(world, 'rotated');
  expect(new Set(keys.map((key) => mounted(world, key)))).toEqual(new Set(['rotated']));
  expect(names(world)).toEqual(['shop_key', 'shop_key.v2']);
});

test('a rotation is refused during a deployment', () => {
  const world = new StackWorld();
  world.start([web()], file('one'));
  expect(() => rotate(world, 'rotated')).toThrow('still in progress');
});

test('the digest of a content never changes, because it is stored', () => {
  expect(contentDigest(btoa('secret'), false)).toBe('e2589033ffd405d3');
});

test('the rollback of a service keeps a rotation, with a warning', () => {
  const world = new StackWorld();
  world.deploy([web()], file('one'));
  rotate(world, 'rotated');
  const { transaction, warnings } = serviceRollback(world.view, world.named('web'), world.clock.now());
  world.apply([transaction]);
  world.run(15);
  expect([mounted(world), world.named('web').UpdateStatus?.State]).toEqual(['rotated', 'rollback_completed']);
  expect(warnings).toMatchObject([{ code: 'rotation-kept' }]);
});

/** Makes the tasks of `web:1` exit for as long as their service has the content `wrong`. */
function finishWithWrongContent(world: StackWorld, exitCode = 1) {
  const exit = { exitsAfterMs: 1_000, ...(exitCode === 0 ? { completes: true as const } : { exitCode }) };
  const update = () => world.agents.setBehavior('web:1', mounted(world) === 'wrong' ? exit : {});
  world.agents.setBehavior('web:1', exit);
  world.run(0.5);
  return world.finishOperation(update);
}

test.each<[string, ServiceSpec]>([
  ['pauses', { UpdateConfig: { FailureAction: 'pause' } }],
  ['continues', { UpdateConfig: { FailureAction: 'continue' } }],
  ['rolls back', { UpdateConfig: { FailureAction: 'rollback' } }],
  ['has no restart policy', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }],
])('a rotation that breaks a service whose update %s is rolled back everywhere', (_case, spec) => {
  const world = new StackWorld();
  const services = [service('api', 'api:1', { container }), service('web', 'web:1', { container, ...spec })];
  world.deploy(services, file('one'));
  world.startRotation('wrong');
  const { State, Failure, Notes } = finishWithWrongContent(world);
  expect([State, Failure?.Service]).toEqual(['rolled-back', 'shop_web']);
  expect(Notes).toContainEqual(expect.stringContaining('the old value of the secret shop_key is still in use'));
  expect([mounted(world), mounted(world, 'api'), names(world)]).toEqual(['one', 'one', ['shop_key']]);
  expect(world.running(world.named('web').ID)).toHaveLength(1);
  expect(world.start(services, file('one')).transaction).toBeUndefined();
});

test.each([
  ['the user asks for that', true],
  ['the service was failing before', false],
])('a rotation fails but keeps its content if %s', (_case, skipsRollback) => {
  const world = new StackWorld();
  world.deploy([web()], file('leaked'));
  if (!skipsRollback) {
    world.agents.setBehavior('web:1', { exitsAfterMs: 1_000, exitCode: 1 });
    world.agents.exit(world.assignedTask(world.named('web').ID), 1);
    world.run(20);
  }
  world.startRotation('wrong', skipsRollback);
  const { State, Notes } = finishWithWrongContent(world);
  expect([State, Notes]).toEqual([
    'failed',
    [expect.stringContaining('the new value of the secret shop_key is in use')],
  ]);
  world.start([web()], file('leaked'));
  world.run(5);
  expect(mounted(world)).toBe('wrong');
});

test('a rollback starts a server again that has exited with code 0, but no one-shot service', () => {
  const world = new StackWorld();
  const options = { container, TaskTemplate: { RestartPolicy: { Condition: 'none' } } } as const;
  world.agents.setBehavior('seed:1', { exitsAfterMs: 1_000, completes: true });
  world.deploy([service('seed', 'seed:1', options), service('web', 'web:1', options)], file('one'));
  world.run(60);
  const runs = world.taskIds('seed');
  world.startRotation('wrong');
  expect(finishWithWrongContent(world, 0).State).toBe('rolled-back');
  expect([world.running(world.named('web').ID).length, world.taskIds('seed')]).toEqual([1, runs]);
});

test('a rotation without a rollback names a service that has rolled itself back', () => {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1', { container, UpdateConfig: { FailureAction: 'rollback' } })], file('leaked'));
  world.startRotation('wrong', true);
  expect(finishWithWrongContent(world).Notes).toContain('Some tasks of shop_web still run with the old value.');
});

const threeReplicas = service('web', 'web:1', { container, Mode: { Replicated: { Replicas: 3 } } });

test('a rotation that breaks a service is rolled back even if one of its replicas had just crashed', () => {
  const world = new StackWorld();
  world.deploy([threeReplicas], file('one'));
  world.agents.exit(world.assignedTask(world.named('web').ID), 1);
  world.run(2);
  world.startRotation('wrong');
  expect([finishWithWrongContent(world).State, mounted(world)]).toEqual(['rolled-back', 'one']);
  expect(world.running(world.named('web').ID)).toHaveLength(3);
});

test('a rotation keeps its content if the node with the data of a service was down before', () => {
  const world = new StackWorld();
  const Mounts = [{ Type: 'volume' as const, Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }];
  world.deploy([service('db', 'db:1', { container: { ...container, Mounts } }), web()], file('leaked'));
  world.loseNode(world.assignedTask(world.named('db').ID).NodeID);
  world.run(60);
  world.startRotation('two');
  expect(world.finishOperation()).toMatchObject({ State: 'failed', Failure: { Service: 'shop_db' } });
  expect([mounted(world), mounted(world, 'db')]).toEqual(['two', 'two']);
});

test('a rotation that has stopped halfway says so, and its repetition succeeds only once all tasks have the content', () => {
  const world = new StackWorld();
  world.deploy([threeReplicas], file('leaked'));
  const oldTasks = world.taskIds('web');
  world.startRotation('wrong', true);
  expect(finishWithWrongContent(world).Notes).toContain('Some tasks of shop_web still run with the old value.');
  world.startRotation('wrong');
  expect([finishWithWrongContent(world).State, mounted(world)]).toEqual(['failed', 'wrong']);
  world.agents.setBehavior('web:1', {});
  world.run(120);
  rotate(world, 'wrong');
  expect(world.running(world.named('web').ID).map(({ ID }) => oldTasks.includes(ID))).toEqual([false, false, false]);
});

test('a rotation updates dependencies first, restarts their dependents, and survives new leaders', () => {
  const world = new StackWorld();
  const proxy = {
    ...service('proxy', 'proxy:1'),
    DependsOn: [{ Service: 'shop_web', Condition: 'started', Restart: true }],
  } as const;
  const client = service('web', 'web:1', { container, after: { db: 'started' } });
  world.deploy([service('db', 'db:1', { container }), client, proxy], file('one'));
  const before = new Map(['proxy', 'web', 'db'].map((key) => [key, world.named(key).Version.Index]));
  world.startRotation('two');
  expect(world.finishOperation(() => world.changeLeader()).State).toBe('succeeded');
  const versions = ['db', 'web', 'proxy'].map((key) => world.named(key).Version.Index);
  expect(versions).toEqual([...new Set(versions)].sort((a, b) => a - b));
  expect(Math.min(...versions)).toBeGreaterThan(Math.max(...before.values()));
});

test('a rotation locks its stack, but not the scaling of its services, and its request can be repeated', () => {
  const world = new StackWorld();
  world.deploy([web()], file('one'));
  world.startRotation('two');
  world.run(1);
  expect(() => world.start([web('web:2')], file('one'))).toThrow('a rotation is still in progress');
  expect(() => world.startRotation('three')).toThrow('a rotation is still in progress');
  world.startRotation('two');
  world.updateService(world.named('web').ID, toReplicas(3));
  expect(world.finishOperation().State).toBe('succeeded');
  expect([world.view.count('operation'), mounted(world), world.running(world.named('web').ID).length]).toEqual([
    1,
    'two',
    3,
  ]);
});

test('a canceled rotation is rolled back', () => {
  const world = new StackWorld();
  world.deploy([web()], file('one'));
  world.startRotation('two');
  world.run(1);
  world.apply([cancelDeployment(world.view, world.lastOperation, 'bob', world.clock.now())]);
  expect([world.finishOperation().State, mounted(world)]).toEqual(['rolled-back', 'one']);
});

test('does not run a one-shot service again', () => {
  const world = new StackWorld();
  world.agents.setBehavior('web:1', { exitsAfterMs: 1_000, completes: true });
  world.deploy([web()], file('one'));
  const runs = world.taskIds('web');
  for (const value of ['second', 'third']) rotate(world, value);
  expect([mounted(world), world.taskIds('web')]).toEqual(['third', runs]);
});

test('a task with the old content gets no more than its grace period for requests during a rotation', () => {
  const world = new StackWorld();
  world.createNetwork({ Name: 'ingress', Ingress: true });
  const route = { 'ruche.http.host': 'a.test', 'ruche.http.port': '80' };
  world.start([service('web', 'web:1', { container, Labels: route })], file('one'));
  world.run(20);
  const [task = expect.unreachable()] = world.running(world.named('web').ID);
  const limits = () => finishLimits(world.view, task, currentOperationOf(world.view, task));
  expect(limits()).toMatchObject({ requestsMs: 60_000, mayServeAssets: true });
  world.run(600);
  world.startRotation('two');
  expect(limits()).toMatchObject({ requestsMs: 10_000, mayServeAssets: false });
});
