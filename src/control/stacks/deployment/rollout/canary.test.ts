// @slow

import { expect, test } from 'vitest';
import { toImage, toReplicas } from '../../../../../test/support/control/specs.ts';
import { StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import { canaryPromotion } from '../../../services/update/index.ts';

const shop = (version: number) => [
  service('api', `api:${version}`, { Labels: { 'ruche.update.canary': '1' }, Mode: { Replicated: { Replicas: 3 } } }),
  service('web', `web:${version}`, { after: { api: 'healthy' } }),
];

/** A deployment whose canary has waited for longer than the deadline. */
function waiting(): StackWorld {
  const world = new StackWorld();
  expect(world.deploy(shop(1)).State).toBe('succeeded');
  world.start(shop(2), { TimeoutSeconds: 20 });
  world.run(45);
  return world;
}

test('a deployment waits for a canary without a deadline, and holds back the services that depend on it', () => {
  const world = waiting();
  expect(JSON.stringify(world.stack.Deployment.Services)).toContain('ruche rollout promote shop_api');
  expect(world.stack.Deployment.Services[0]).toMatchObject({ Ready: 1, Desired: 3 });
  expect(world.images).toEqual({ api: 'api:2', web: 'web:1' });
  world.apply([canaryPromotion(world.named('api'))]);
  expect(world.finish().State).toBe('succeeded');
  expect(world.images).toEqual({ api: 'api:2', web: 'web:2' });
});

test('a deployment during the wait is refused with the command that ends the wait', () => {
  expect(() => waiting().start(shop(3))).toThrow('continue with "ruche rollout promote shop_api"');
});

test('an aborted canary fails the deployment', () => {
  const world = waiting();
  world.rollBackService(world.named('api').ID);
  expect(world.finish().State).toBe('rolled-back');
  expect(world.images).toEqual({ api: 'api:1', web: 'web:1' });
});

test('scaling the service during the wait does not end the deployment', () => {
  const world = waiting();
  world.updateService(world.named('api').ID, toReplicas(5));
  world.run(30);
  world.apply([canaryPromotion(world.named('api'))]);
  expect(world.finish().State).toBe('succeeded');
  expect(world.images).toEqual({ api: 'api:2', web: 'web:2' });
  expect(world.running(world.named('api').ID)).toHaveLength(5);
});

test('an abort after scaling still rolls the stack back', () => {
  const world = waiting();
  world.updateService(world.named('api').ID, toReplicas(5));
  world.run(30);
  world.rollBackService(world.named('api').ID);
  expect(world.finish().State).toBe('rolled-back');
  expect(world.images).toEqual({ api: 'api:1', web: 'web:1' });
});

test('any other change during the wait ends the deployment', () => {
  const world = waiting();
  world.updateService(world.named('api').ID, toImage('api:3'));
  expect(world.finish().State).toBe('failed');
});

test('a rollback of the stack has no canary', () => {
  const world = waiting();
  world.apply([canaryPromotion(world.named('api'))]);
  world.finish();
  expect(world.rollBack().State).toBe('succeeded');
  expect(world.images).toEqual({ api: 'api:1', web: 'web:1' });
});
