// @slow

import { expect, test } from 'vitest';
import { job, Labels, StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import type { View } from '../../../../store/index.ts';
import { listOperations } from '../../../volumes/records/index.ts';
import { releaseSnapshotJob } from './release-snapshots.ts';

const container = {
  Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }],
} as const;
const PLAIN = { 'ruche.volume.affinity': 'require' };
const SNAPSHOTS = { 'ruche.volume.snapshots': '1h' };
const migrate = (image = 'job:1') => job('migrate', image, { container, Labels: PLAIN });
const app = service('app', 'app:1', { container, Labels: SNAPSHOTS, after: { migrate: 'completed' } });
const side = service('side', 'side:1', { container, Labels: PLAIN });

const conversions = ({ view }: StackWorld) => listOperations(view).flatMap(({ Spec }) => Spec.Volumes);

/** Completes the snapshot that a release takes first, if it has requested one. */
function takeSnapshot(world: StackWorld): void {
  const snapshotJob = releaseSnapshotJob(() => expect.unreachable());
  const context = { now: world.clock.now(), random: world.random };
  for (const key of snapshotJob.keys(world.view)) {
    const write = snapshotJob.record(world.view, key, { kind: 'succeeded', result: ['s1'] }, context);
    if (write !== undefined) world.apply([write]);
  }
}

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

test.each([
  [
    'removes the service with snapshots',
    [app, side],
    [side],
    'shop_side stops while the copy of volume shop_data to storage without snapshots',
  ],
  [
    'adds a service with snapshots',
    [side],
    [app, side],
    'shop_side stop while the copy of volume shop_data to storage with snapshots',
  ],
])('a plan that %s announces the stop of the other users', (_case, before, after, warning) => {
  const world = new StackWorld();
  world.deploy([migrate(), ...before]);
  const { warnings, dataStops } = world.start([migrate(), ...after]);
  expect(warnings.map(({ message }) => message).join()).toContain(warning);
  expect([...(dataStops?.keys() ?? [])]).toContain('shop_side');
  takeSnapshot(world);
  world.run(60);
  expect(conversions(world)).toHaveLength(1);
});

test('a plan announces no conversion if the label only moves to another user of the volume', () => {
  const world = new StackWorld();
  world.deploy([migrate(), app, side]);
  const { dataStops } = world.start([service('side', 'side:1', { container, Labels: SNAPSHOTS })]);
  expect(dataStops?.size).toBe(0);
  takeSnapshot(world);
  expect(world.finish().State).toBe('succeeded');
  expect(conversions(world)).toEqual([]);
});

test('the snapshot of a release waits for its moves, which can take longer than all its attempts', () => {
  const world = new StackWorld();
  expect(world.deploy([service('app', 'app:1', { container, Labels: SNAPSHOTS })]).State).toBe('succeeded');
  world.start([service('app', 'app:2', { container, Labels: SNAPSHOTS })]);
  world.run(1);
  const [stack = expect.unreachable()] = world.view.list('stack');
  const snapshotJob = releaseSnapshotJob(() => expect.unreachable());
  const [key = expect.unreachable()] = snapshotJob.keys(world.view);
  expect(snapshotJob.input(world.view, key)).toBeDefined();

  const Deployment = { ...stack.Deployment, VolumeSteps: { Remaining: [{ Kind: 'move' }], Started: [] } };
  const moving = { get: () => ({ ...stack, Deployment }) } as unknown as View;
  expect(snapshotJob.input(moving, key)).toBeUndefined();
});
