import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { checkDataLabels, LEVEL_0_7 } from '../../../model/index.ts';

const SCHEDULE = 'ruche.backup.schedule';
const continuous = { Protection: { Backup: '1m' } };

function withData(key: string, options: Parameters<typeof service>[2] = {}, image = 'web:1') {
  const Mounts = [{ Type: 'volume', Source: `shop_${key}`, Target: '/data' }] as const;
  return service(key, image, { ...options, container: { Mounts } });
}

test('a continuous backup gives the services with data snapshots, and one node', () => {
  const world = new StackWorld();
  expect(world.deploy([withData('app'), withData('db')], continuous).State).toBe('succeeded');
  expect(world.named('db').Spec.Labels).toMatchObject({ [SCHEDULE]: '1m', 'ruche.volume.snapshots': '24h' });
  expect(new Set(Array.from(world.view.list('volumeRecord'), ({ NodeID }) => NodeID)).size).toBe(1);
});

test('a service that cannot have snapshots is refused, until it accepts daily backups', () => {
  const world = new StackWorld();
  const Mode = { Global: {} };
  expect(() => world.deploy([withData('agent', { Mode })], continuous)).toThrow(
    '"backup: 1m" under x-ruche does not protect',
  );
  const { notes } = world.start([withData('agent', { Mode, Labels: { 'ruche.volume.snapshots': 'off' } })], continuous);
  world.finish();
  expect(world.named('agent').Spec.Labels?.[SCHEDULE]).toBe('@daily');
  expect(JSON.stringify(notes)).toContain('its backups are not continuous');
});

test.each([
  ['ruche.volume.snapshots', 'off', 'needs snapshots'],
  ['ruche.volume.rebuild', 'true', 'one member'],
])('an interval is refused beside %s=%s', (label, value, reason) => {
  const { Spec = {} } = withData('db', { Labels: { [SCHEDULE]: '1m', [label]: value } });
  expect(() => checkDataLabels(Spec)).toThrow(reason);
});

test('an interval is refused until all nodes understand it', () => {
  expect(() => new StackWorld(1, LEVEL_0_7).deploy([withData('db')], continuous)).toThrow('a continuous backup');
});

test('a rollback to a revision with daily backups keeps the continuous one', () => {
  const world = new StackWorld();
  world.deploy([withData('db')], { Protection: { Backup: '@daily', Snapshots: '24h' } });
  world.deploy([withData('db', {}, 'web:2')], continuous);
  world.rollBack();
  expect([world.images.db, world.named('db').Spec.Labels?.[SCHEDULE]]).toEqual([
    expect.stringContaining('web:1'),
    '1m',
  ]);
});
