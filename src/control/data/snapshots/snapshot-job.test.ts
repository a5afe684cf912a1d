import { expect, test } from 'vitest';
import { web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { acceptServiceSpec, type Mount, type ServiceSpec } from '../../../model/index.ts';
import { serviceWarnings } from '../../services/writes/service-warnings.ts';
import { snapshotJob } from './snapshot-job.ts';

const LABEL = 'ruche.volume.snapshots';
const job = snapshotJob(() => expect.unreachable());
const volume = (Source: string): Mount => ({ Type: 'volume', Source, Target: `/${Source}` });
const hostPath: Mount = { Type: 'bind', Source: '/srv/files', Target: '/files' };

function specOf(Name: string, Labels: Record<string, string>, ...Mounts: Mount[]): ServiceSpec {
  return web(1, { Name, Labels, TaskTemplate: { ContainerSpec: { Image: 'web:1', Mounts } } });
}

function start() {
  const world = new World();
  return { world, node: world.addNode() };
}

test('takes the volumes of services that share one together, with the longest retention', () => {
  const { world } = start();
  world.createService(specOf('db', { [LABEL]: '1h' }, volume('data'), volume('wal')));
  world.createService(specOf('archiver', { [LABEL]: '2d' }, volume('wal'), volume('archive')));
  world.createService(specOf('blog', { [LABEL]: '1h' }, volume('posts'), hostPath));
  world.createService(specOf('cache', {}, volume('plain')));
  world.run(10);
  const groups = [...job.keys(world.view)].flatMap((key) => job.input(world.view, key)?.group ?? []);
  const described = groups.map(
    ({ volumes, retentionMs }) => `${volumes.map((one) => one.volume.Name)} ${retentionMs / 3_600_000}h`,
  );
  expect(described.sort()).toEqual(['archive,data,wal 48h', 'posts 1h']);
});

test('keeps a task off a node that cannot have a pool, until the label is removed', () => {
  const { world, node } = start();
  const object = {
    ...node,
    Description: { ...node.Description, Internal: { ...node.Description?.Internal, PoolUnsupported: true as const } },
  };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'node', object }] }]);
  const { ID } = world.createService(specOf('db', { [LABEL]: '1h' }, volume('data')));
  world.run(10);
  expect(world.tasks(ID)[0]?.Status.Err).toContain('missing support for snapshots');
  world.updateService(ID, (spec) => ({ ...spec, Labels: {} }));
  world.run(10);
  expect(world.running(ID)).toHaveLength(1);
});

test('rejects the label where it cannot work', () => {
  const labels = { [LABEL]: '24h' };
  const withOptions = {
    ...volume('data'),
    VolumeOptions: { DriverConfig: { Options: { type: 'ext4', device: '/dev/sdb' } } },
  };
  const ofPlugin = { ...volume('data'), VolumeOptions: { DriverConfig: { Name: 'plugin' } } };
  const accepting = (spec: ServiceSpec) => () => acceptServiceSpec(spec);
  expect(accepting({ ...specOf('db', labels, volume('data')), Mode: { Global: {} } })).toThrow('global service');
  expect(accepting(specOf('db', labels, hostPath, ofPlugin))).toThrow('needs a named, writable local volume');
  expect(accepting(specOf('db', labels, withOptions))).toThrow('has driver options');
});

test('warns about data without snapshots, and about backups that pause the tasks', () => {
  const schedule = { 'ruche.backup.schedule': '@daily' };
  const warningsOf = (labels: Record<string, string>, ...more: Mount[]) =>
    serviceWarnings(specOf('db', labels, volume('data'), ...more)).join();
  expect(warningsOf({ [LABEL]: '1h' }, hostPath)).toContain('snapshots do not include /files');
  expect(warningsOf(schedule)).toMatch(/pauses the tasks while it copies \/data.*ruche.volume.snapshots/);
  expect(warningsOf({ ...schedule, [LABEL]: '1h' })).toBe('');
});
