import { expect, test } from 'vitest';
import { job, Labels, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { listOperations } from '../../volumes/records/index.ts';

const container = {
  Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }],
} as const;
const PLAIN = { 'ruche.volume.affinity': 'require' };
const SNAPSHOTS = { 'ruche.volume.snapshots': '1h' };
const migrate = (image = 'job:1') => job('migrate', image, { container, Labels: PLAIN });
const app = service('app', 'app:1', { container, Labels: SNAPSHOTS, after: { migrate: 'completed' } });
const side = service('side', 'side:1', { container, Labels: PLAIN });

const conversions = ({ view }: StackWorld) => listOperations(view).flatMap(({ Spec }) => Spec.Volumes);

test('the volume of a job is in the pool from the start if a later service has snapshots, and stays there', () => {
  const world = new StackWorld();
  expect(world.deploy([migrate(), app, side]).State).toBe('succeeded');
  expect([...world.view.list('volumeRecord')]).toMatchObject([{ IsPooled: true }]);
  world.remove();
  expect(world.deploy([migrate('job:bad'), app, side]).State).toBe('failed');
  world.run(10);
  expect(world.deploy([migrate(), app, side]).State).toBe('succeeded');
  expect(conversions(world)).toEqual([]);
});

test('a volume leaves the pool when a new revision drops a service that a failed one has never created', () => {
  const world = new StackWorld();
  expect(world.deploy([migrate('job:bad'), app, side]).State).toBe('failed');
  world.run(10);
  expect(conversions(world)).toEqual([]);
  world.start([side]);
  world.run(20);
  expect(conversions(world)).toMatchObject([{ Volume: { Name: 'shop_data' } }]);
});
