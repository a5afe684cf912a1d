import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';

test('keeps a service whose profile is not enabled, and still removes one that has left the project', () => {
  const world = new StackWorld();
  const worker = { ...service('worker', 'worker:1'), DependsOn: [{ Service: 'shop_old' }] };
  world.deploy([service('web', 'web:1'), service('old', 'old:1'), worker]);
  const before = world.named('worker');
  expect(world.deploy([service('web', 'web:2')], { Unselected: ['shop_worker', 'shop_tool'] }).State).toBe('succeeded');
  expect(world.images).toEqual({ web: 'web:2', worker: 'worker:1' });
  expect(world.named('worker').Spec).toEqual(before.Spec);
  world.deploy([service('web', 'web:2')]);
  expect(world.images).toEqual({ web: 'web:2' });
});
