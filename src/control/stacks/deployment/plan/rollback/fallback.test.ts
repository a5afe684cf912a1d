import { expect, test } from 'vitest';
import { job, Labels, StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';
import { writtenVolumes } from '../../revisions/volume-handover.ts';

const db = (image: string, Source: string) =>
  service('db', image, {
    container: { Mounts: [{ Type: 'volume', Source, Target: '/data', VolumeOptions: { Labels } }] },
  });

/** Leaves a release in place that has failed because of `web`. */
function failWith(world: StackWorld, services: Parameters<StackWorld['start']>[0]): void {
  world.start([...services, service('web', 'slow:1')], { AllowsEmptyVolumes: true });
  world.run(20);
  // A canceled rollback stops where it is.
  world.cancel();
  world.cancel();
  expect(world.finish().State).toBe('rollback-failed');
}

test.each(['shop_v17', 'shop_v18'])('a failed release with %s returns to the volume that it has found', (next) => {
  const world = new StackWorld();
  world.deploy([db('db:15', 'shop_v15'), service('web', 'web:1')]);
  failWith(world, [db('db:17', 'shop_v17')]);

  const migrate = job('migrate', 'job:bad', { after: { db: 'healthy' } });
  world.deploy([db('db:17', next), migrate, service('web', 'slow:1')], { AllowsEmptyVolumes: true });
  expect([...writtenVolumes(world.named('db').Spec)]).toEqual(['shop_v17']);
  expect(world.images).toEqual({ db: 'db:17', web: 'slow:1' });
});

test('an automatic rollback skips what only an earlier failed release has changed', () => {
  const world = new StackWorld();
  world.deploy([service('api', 'api:1'), service('web', 'web:1')]);
  failWith(world, [service('api', 'api:2')]);

  const { State, Notes } = world.deploy([service('api', 'api:2'), service('web', 'crash:1')]);
  expect([State, world.images]).toEqual(['failed', { api: 'api:2', web: 'web:1' }]);
  expect(Notes).toContainEqual(expect.stringContaining('has changed shop_api. To undo that too'));
  expect(world.rollBack().State).toBe('succeeded');
  expect(world.images).toEqual({ api: 'api:1', web: 'web:1' });
});
