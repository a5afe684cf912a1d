import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';
import { type Mount, STACK_LABEL } from '../../../../../model/index.ts';

const nfs = { Options: { type: 'nfs', o: 'addr=192.0.2.1', device: ':/data' } };
const moved = { Options: { ...nfs.Options, device: ':/other' } };

function app(DriverConfig: object | undefined, Source = 'shop_data') {
  const VolumeOptions = { Labels: { [STACK_LABEL]: 'shop' }, ...(DriverConfig && { DriverConfig }) };
  const mount: Mount = { Type: 'volume', Source, Target: '/data', VolumeOptions };
  return [service('app', 'app:1', { container: { Mounts: [mount] } })];
}

test.each([
  [nfs, moved],
  [undefined, nfs],
  [nfs, { Name: 'rclone' }],
])('refuses to change a volume from %j to %j, and stops no task', (before, after) => {
  const world = new StackWorld();
  world.deploy(app(before));
  const tasks = world.taskIds('app');
  expect(() => world.start(app(after))).toThrow('add "name: shop_data-2"');
  expect(world.taskIds('app')).toEqual(tasks);
});

test('accepts equivalent settings, and other settings under a new name', () => {
  const world = new StackWorld();
  world.deploy(app(nfs));
  expect(world.deploy(app({ ...nfs, Name: 'local' })).State).toBe('succeeded');
  expect(world.deploy(app(moved, 'shop_data-2'), { AllowsEmptyVolumes: true }).State).toBe('succeeded');
});

test('accepts the settings that the previous deployment has removed', () => {
  const world = new StackWorld();
  world.deploy(app(nfs));
  world.deploy(app(undefined));
  expect(world.deploy(app(nfs)).State).toBe('succeeded');
});
