// @slow

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Labels, StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';

const Secrets = [{ SecretName: 'shop_key', File: { Name: 'key', Mode: 0o400 } }];
const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }] as const;
const file = { Secrets: [{ Name: 'shop_key', Labels, Data: btoa('one') }] };
const origins = (world: StackWorld) => world.stack.History.map(({ Origin }) => Origin);

function start(world: StackWorld, db: string, web: string): void {
  world.start([service('db', db, { container: { Mounts } }), service('web', web, { container: { Secrets } })], file);
}

function deploy(world: StackWorld, db: string, web: string) {
  start(world, db, web);
  return world.finish();
}

/** A release that has run a new image on its data is not rolled back. This one works in the end. */
function leaveFailedRelease(world: StackWorld, db: string): void {
  world.agents.setBehavior(`slow:${db}`, { startMs: 20_000 });
  start(world, `db:${db}`, `slow:${db}`);
  world.run(10);
  world.cancel();
  expect(world.finish().State).toBe('failed');
  world.run(30);
}

const changes: Array<(world: StackWorld, step: number) => void> = [
  (world, step) => deploy(world, world.images.db ?? '', `web:${step}`),
  (world) => deploy(world, world.images.db ?? '', 'missing:1'),
  (world, step) => leaveFailedRelease(world, `${step}`),
  (world) => {
    world.startRestart('db', 'web');
    world.finishOperation();
  },
  (world, step) => {
    world.startRotation(`value ${step}`);
    world.finishOperation();
  },
];

test('releases, restarts and rotations are not taken for manual changes', () => {
  const sequences = fc.array(fc.constantFrom(...changes), { minLength: 2, maxLength: 4 });
  return fc.assert(
    fc.asyncProperty(sequences, async (sequence) => {
      const world = new StackWorld();
      deploy(world, 'db:first', 'web:first');
      for (const [step, change] of sequence.entries()) change(world, step);
      start(world, 'db:last', 'web:last');
      expect(origins(world)).not.toContain('adopted');
    }),
    { seed: 1, numRuns: 12 },
  );
});

test('a failed release that has stayed and works is the target of both kinds of rollback', () => {
  const world = new StackWorld();
  deploy(world, 'db:1', 'web:1');
  leaveFailedRelease(world, '2');
  const stayed = { db: 'db:2', web: 'slow:2' };
  expect(deploy(world, 'db:2', 'missing:1')).toMatchObject({ State: 'rolled-back', RollbackTo: 2 });
  expect(world.images).toEqual(stayed);
  deploy(world, 'db:2', 'web:3');
  expect(world.rollBack()).toMatchObject({ State: 'succeeded', CopyOf: 2 });
  expect([world.images, origins(world)]).toEqual([stayed, ['deploy', 'deploy', 'deploy', 'deploy', 'rollback']]);
});
