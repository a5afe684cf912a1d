// @slow

import { expect, test } from 'vitest';
import { job, Labels, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { payloadOf, type StackRequest } from '../../../model/index.ts';
import { contentDigest } from '../../services/rotated/index.ts';
import { payloadCreation, payloadRemoval, serviceRollback } from '../../services/writes/index.ts';
import { decideRotation } from './rotation.ts';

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

/** Commits one step, and returns whether it was the last. */
function rotate(world: StackWorld, value: string, seconds = 15): boolean {
  const [member = expect.unreachable()] = world.view.list('secret');
  const options = { ...contextOf(world), authorize: () => undefined };
  const { transaction, isComplete } = decideRotation(world.view, 'secret', member, btoa(value), options);
  world.apply([transaction]);
  world.run(seconds);
  return isComplete;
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

test('a rotation of many services continues in further steps with the same version', () => {
  const world = new StackWorld();
  const Mode = { Replicated: { Replicas: 0 } };
  const keys = Array.from({ length: 50 }, (_, index) => `web${index}`);
  world.deploy(
    keys.map((key) => service(key, 'web:1', { container, Mode })),
    file('one'),
  );
  expect([rotate(world, 'rotated'), rotate(world, 'rotated')]).toEqual([false, true]);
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

/** Deploys a service whose updates have a failure action, and starts a rotation. */
function startRotation(FailureAction: 'pause' | 'rollback'): StackWorld {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1', { container, UpdateConfig: { FailureAction } })], file('one'));
  rotate(world, 'rotated', 0);
  return world;
}

test('an update that interrupts a rotation and fails does not return to the earlier content', () => {
  const world = startRotation('rollback');
  const { ID, Spec } = world.named('web');
  const ContainerSpec = { ...Spec.TaskTemplate?.ContainerSpec, Image: 'crash:1' };
  world.updateService(ID, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } }));
  world.run(60);
  expect([world.images.web, mounted(world), world.running(ID).length]).toEqual(['web:1', 'rotated', 1]);
});

test.each(['pause', 'rollback'] as const)('a rotation that fails can be undone (%s)', (action) => {
  const world = startRotation(action);
  world.agents.setBehavior('web:1', { exitsAfterMs: 1_000, exitCode: 1 });
  world.run(30);
  if (action === 'pause') world.apply([serviceRollback(world.view, world.named('web'), world.clock.now()).transaction]);
  expect(mounted(world)).toBe('one');
});

test('does not run a one-shot service again', () => {
  const world = new StackWorld();
  world.agents.setBehavior('web:1', { exitsAfterMs: 1_000, completes: true });
  world.deploy([web()], file('one'));
  const runs = world.taskIds('web');
  for (const value of ['second', 'third']) rotate(world, value);
  expect([mounted(world), world.taskIds('web')]).toEqual(['third', runs]);
});
