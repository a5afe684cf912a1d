import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';
import { cluster } from '../../../../../../test/support/store/fixtures.ts';
import { withoutUserNamespaces } from '../../../../../../test/support/store/older-specs.ts';
import { type ContainerSpec, chooseUserNamespace, hasUserNamespace } from '../../../../../model/index.ts';
import { serviceUpdate } from '../../../../services/writes/index.ts';
import { userNamespaceWarnings } from '../../../../services/writes/user-namespace.ts';
import { runCreation } from '../../../run/index.ts';

const isPrivate = (world: StackWorld, key = 'web') => hasUserNamespace(world.named(key).Spec);
const contextOf = (world: StackWorld) => ({ now: world.clock.now(), random: world.random });

/** Returns a cluster with the service `web`. The spec of an `older` service was stored before there were user namespaces. */
function deployed(age: 'older' | 'current'): StackWorld {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1')]);
  if (age === 'current') return world;
  world.apply([withoutUserNamespaces(world.view, 'shop')]);
  world.run(30);
  return world;
}

/** Changes the container as `docker service update` does, and returns the codes of the warnings. */
function update(world: StackWorld, change: ContainerSpec): string[] {
  const live = world.named('web');
  const spec = { ...live.Spec, TaskTemplate: { ContainerSpec: { Image: 'web:1', ...change } } };
  const write = serviceUpdate(
    world.view,
    live,
    { spec, credentials: undefined, permissions: undefined },
    contextOf(world),
  );
  world.apply([write.transaction]);
  return write.warnings.map(({ code }) => code);
}

test('a deployment restarts no older service just to give it a user namespace', () => {
  const world = deployed('older');
  const tasks = world.taskIds('web');
  world.deploy([service('web', 'web:1', { Labels: { team: 'a' } }), service('new', 'new:1')]);
  expect(world.taskIds('web')).toEqual(tasks);
  expect([isPrivate(world), isPrivate(world, 'new')]).toEqual([false, true]);
});

test('an older service switches in a release that says so, and a rollback undoes that', () => {
  const world = deployed('older');
  const { warnings } = world.start([service('web', 'web:1')], {}, { 'web:1': `sha256:${'1'.repeat(64)}` });
  expect(warnings.map(({ code }) => code)).toContain('user-namespace');
  world.finish();
  expect(isPrivate(world)).toBe(true);
  world.rollBack();
  expect(isPrivate(world)).toBe(false);
});

test('an update without a plan switches an older service only with the label', () => {
  const world = deployed('older');
  update(world, { Image: 'web:2' });
  expect(isPrivate(world)).toBe(false);
  update(world, { Labels: { 'ruche.container.userns': 'auto' } });
  expect(isPrivate(world)).toBe(true);
});

test('a new service lacks its user namespace only while an option rules it out', () => {
  const world = deployed('current');
  expect(update(world, { CapabilityAdd: ['NET_ADMIN'] })).toContain('user-namespace');
  expect(isPrivate(world)).toBe(false);
  update(world, {});
  expect(isPrivate(world)).toBe(true);
});

test('a request for a user namespace that an option rules out gets a warning', () => {
  const world = deployed('current');
  const CapabilityAdd = ['NET_ADMIN'];
  update(world, { CapabilityAdd });
  expect(update(world, { CapabilityAdd, Image: 'web:2' })).not.toContain('user-namespace');
  expect(update(world, { CapabilityAdd, Labels: { 'ruche.container.userns': 'auto' } })).toContain('user-namespace');
});

test('the warning about a switch names the privilege that an opt-out needs, and suits several services', () => {
  const [warning] = userNamespaceWarnings(cluster({ nodes: 1 }), chooseUserNamespace({}), {}).map(String);
  expect(warning).toContain('the privilege host-namespace:user');
  expect(warning).not.toMatch(/\bits\b/);
});

test('a change of the placement repeats the warning about nodes without user namespaces', () => {
  const description = { Hostname: 'edge', Internal: { UserNamespaceObstacle: 'Linux 5.15 is older than 5.19' } };
  const view = cluster({ nodes: [{ description }] });
  const before = chooseUserNamespace({});
  const moved = chooseUserNamespace({ TaskTemplate: { Placement: { Constraints: ['node.hostname==edge'] } } });
  expect(userNamespaceWarnings(view, before, before)).toEqual([]);
  expect(userNamespaceWarnings(view, moved, before).map(String)).toEqual([
    expect.stringContaining('no user namespaces on edge'),
  ]);
});

test.each(['older', 'current'] as const)('a one-off task runs like its %s service', (age) => {
  const world = deployed(age);
  const request = { command: ['true'], env: [], hasTerminal: false, hasInput: false };
  const { id, transaction } = runCreation(world.view, world.named('web'), request, contextOf(world));
  world.apply([transaction]);
  const run = world.view.get('service', id) ?? expect.unreachable('no run');
  expect(hasUserNamespace(run.Spec)).toBe(age === 'current');
});
