import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { DEFAULT_RETENTION } from '../../../model/index.ts';
import { backupStateOf, repositoryUpdate } from './index.ts';
import { recordUpdate } from './writes.ts';

function start() {
  const world = new StackWorld();
  const settings = { Spec: { Location: '/backups', Retention: DEFAULT_RETENTION }, Credentials: { Password: 'x' } };
  const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' }] as const;
  const request = (image: string): Parameters<StackWorld['deploy']> => [
    [service('db', image, { container: { Mounts } })],
    { Protection: { Backup: '@daily' } },
  ];
  return {
    world,
    request,
    setRepository: () => world.apply([repositoryUpdate(world.view, settings, world.clock.now())]),
    isDue: () => (backupStateOf(world.view, world.named('db').ID)?.dueAt ?? Number.NaN) <= world.clock.now(),
  };
}

test('the first backup follows the deployment, and later deployments add none', () => {
  const { world, request, setRepository, isDue } = start();
  setRepository();
  world.start(...request('slow:1'));
  world.run(30);
  expect(isDue()).toBe(false);
  world.finish();
  expect(isDue()).toBe(true);

  const now = world.clock.now();
  const Attempt = { StartedAt: now, FinishedAt: now, Failures: 0 };
  world.apply([
    recordUpdate(world.view, { Subject: world.named('db').ID, Location: '/backups', Attempt, Snapshots: [] }, now),
  ]);
  world.deploy(...request('web:2'));
  expect(isDue()).toBe(false);
});

test('a new repository pauses no service before its schedule or its next deployment', () => {
  const { world, request, setRepository, isDue } = start();
  world.deploy(...request('web:1'));
  world.run(1);
  setRepository();
  expect(isDue()).toBe(false);
  world.deploy(...request('web:2'));
  expect(isDue()).toBe(true);
});
