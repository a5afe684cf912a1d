import { expect, test } from 'vitest';
import { stackOf } from '../../../../test/support/compose-model.ts';
import type { BackupSnapshot } from '../../../model/index.ts';
import { chooseSources, unplacedVolumes } from './preview-data.ts';

const VOLUME = 'shop--preview-a_data';

function snapshot(ID: string, day: number, fields: Partial<BackupSnapshot> = {}): BackupSnapshot {
  const place = { ClusterID: 'cluster', NodeID: 'node', Hostname: 'node', Path: '', SizeBytes: 1 };
  return {
    ID,
    Time: `2027-01-0${day}T00:00:00Z`,
    Kind: 'files',
    Stack: 'shop',
    VolumeIDs: ['v1'],
    ...place,
    ...fields,
  };
}

function choose(snapshots: readonly BackupSnapshot[], IsReplicated = false): string[] {
  const records = [{ ID: 'v1', Name: 'shop_data', IsReplicated }];
  const sources = chooseSources({ parent: 'shop', name: 'a' }, [VOLUME, 'shop--preview-a_new'], records, snapshots);
  return sources.map(({ volume, snapshot: { ID } }) => `${volume} ${ID}`);
}

test('takes the newest data of the volume that the stack has now', () => {
  const foreign = [snapshot('replaced', 8, { VolumeIDs: ['v0'] }), snapshot('other', 9, { Stack: 'blog' })];
  const backups = [snapshot('dump', 3, { Kind: 'dump' }), snapshot('files', 2), ...foreign];
  expect(choose(backups)).toEqual([`${VOLUME} dump`]);
  const Local = { Reason: 'automatic', UnchangedUntil: '2027-01-04T00:00:00Z', ExpiresAt: '' } as const;
  expect(choose([...backups, snapshot('local', 1, { Local })])).toEqual([`${VOLUME} local`]);
});

test('takes only a dump for a replicated database', () => {
  expect(choose([snapshot('dump', 1, { Kind: 'dump' }), snapshot('files', 2)], true)).toEqual([`${VOLUME} dump`]);
});

test('names a volume that only a scheduled job mounts', () => {
  const labels = { 'ruche.cron.schedule': '@daily' };
  const dump = { image: 'app:1', volumes: ['data:/data', 'dumps:/dumps'], labels, deploy: { mode: 'replicated-job' } };
  const file = JSON.stringify({ services: { dump }, volumes: { data: {}, dumps: {} } });
  const stack = stackOf({ files: { 'compose.yaml': file } });
  const specs = stack.services.map(({ spec }) => spec);
  expect(unplacedVolumes(stack.name, specs, [`${stack.name}_data`])).toEqual([`${stack.name}_dumps`]);
});
