import { expect, test } from 'vitest';
import { findStackData, type VolumeRecordInfo } from '../../../../contract/index.ts';
import { type BackupSnapshot, type Service, STACK_LABEL } from '../../../../model/index.ts';
import { requireRecent } from './by-time.ts';
import type { SnapshotCatalog } from './catalog.ts';
import { chooseSnapshots } from './routes.ts';
import { chooseStackState, describeState, findGroupInstant, mergeSteps } from './stack-state.ts';

const time = (clock: string) => `2020-01-31T${clock}:00.000Z`;
const record = (Name: string, service: string): VolumeRecordInfo => ({
  ...{ ID: Name, Name, NodeID: 'node1', Hostname: 'node1', Stack: 'shop', Replicas: [`${service}.1`] },
  ...{ CreatedAt: time('00:00'), Generation: 1, IsRequired: true },
});
const [files, rows, cache] = [record('files', 'app'), record('rows', 'db'), record('cache', 'redis')];

const backup = (Volume: string, Service: string, clock: string): BackupSnapshot => ({
  ...{ ID: `${Volume}@${clock}`, Time: time(clock), Volume, VolumeIDs: [Volume], Path: `/${Volume}.tar`, Service },
  ...{ Kind: 'files', ClusterID: 'cluster', NodeID: 'node1', Hostname: 'node1', Slot: 1, SizeBytes: 1 },
});

function local(volume: string, clock: string, unchangedUntil = clock): BackupSnapshot {
  const Local = { Reason: 'scheduled', Generation: 1, UnchangedUntil: time(unchangedUntil) };
  return { ...backup(volume, '', clock), Local } as BackupSnapshot;
}

const idsOf = (snapshots: readonly BackupSnapshot[] = []) => snapshots.map(({ ID }) => ID);

const catalogOf = (
  records: VolumeRecordInfo[],
  backups: BackupSnapshot[],
  services: object[] = [],
): SnapshotCatalog => ({
  ...{ nowMs: Date.UTC(2030, 0), records, services: services as Service[], notes: new Set() },
  local: async () => ({ Snapshots: [], Unverified: [], Missing: [] }),
  backups: async () => backups,
});

test('finds the newest instant that all volumes with snapshots share', () => {
  const snapshots = ['10:00', '10:05', '10:15'].flatMap((clock) => [local('files', clock), local('rows', clock)]);
  snapshots.splice(4, 0, local('rows', '10:08'), local('other', '10:09'));
  expect(idsOf(findGroupInstant(snapshots, [files, rows, cache], time('10:10')))).toEqual([
    'files@10:05',
    'rows@10:05',
  ]);
  expect(findGroupInstant(snapshots, [files, rows], time('09:00'))).toBeUndefined();
  expect(
    findGroupInstant([local('files', '10:00'), local('rows', '10:01')], [files, rows], time('10:10')),
  ).toBeUndefined();
});

test('restores a shared volume once, from its newest snapshot', () => {
  const chosen = [backup('files', 'app', '10:00'), backup('files', 'worker', '10:02'), local('rows', '10:05')];
  expect(mergeSteps(chosen, [files, rows]).map(idsOf)).toEqual([['files@10:02'], ['rows@10:05']]);
});

test('restores the backup of a group in one step, unless its services are on different nodes now', () => {
  const chosen = [backup('files', 'app', '10:00'), backup('rows', 'db', '10:00')];
  expect(mergeSteps(chosen, [files, rows])).toEqual([chosen]);
  expect(mergeSteps(chosen, [files, { ...rows, NodeID: 'node2' }])).toHaveLength(2);
});

test('chooses the last complete backup of a group over a newer one that was interrupted', async () => {
  const complete = [backup('files', 'app', '10:00'), backup('rows', 'db', '10:00')];
  const catalog = catalogOf([files, rows], [...complete, backup('files', 'app', '10:30')]);
  const state = await chooseStackState(catalog, { stack: 'shop', records: [files, rows], shared: [] }, time('10:40'));
  expect(state).toEqual({ steps: [complete], warnings: [] });
});

test.each([{ at: time('10:40') }, { ids: ['latest'] }])(
  'a service is not restored from a volume that it no longer mounts, with %j',
  async (choice) => {
    const TaskTemplate = { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'rows' }] } };
    const services = [{ Spec: { Name: 'db', TaskTemplate } }];
    const catalog = catalogOf([{ ...rows, CreatedAt: time('11:00') }], [backup('former', 'db', '10:00')], services);
    const choose = (name: string) =>
      chooseSnapshots(catalog, { stack: name, name, at: undefined, ids: [], use: 'restore', ...choice });
    await expect(choose('db')).rejects.toThrow(/which db no longer uses.* --as rows$/);
    expect((await choose('former')).Steps.map(idsOf)).toEqual([['former@10:00']]);
  },
);

test('names the services that are left out', () => {
  const { warnings } = describeState(
    [[local('files', '10:00'), local('rows', '10:00')]],
    [files, rows, cache],
    new Map(),
  );
  expect(warnings).toEqual([expect.stringMatching(/^redis keeps its current data in cache; .*ruche restore redis/)]);
});

test('says how far apart the snapshots are, unless the older volume was idle', () => {
  const warningsFor = (older: BackupSnapshot) =>
    describeState([[older], [local('rows', '10:05')]], [files, rows], new Map()).warnings.join();
  expect(warningsFor(local('files', '10:00', '10:02'))).toMatch(/are 3 ?m.* apart, from .*10:02:00Z to .*10:05:00Z/);
  expect(warningsFor(local('files', '10:00', '10:06'))).not.toContain('apart');
});

test('refuses a state that is much older than requested, and says how to accept it', () => {
  expect(() => requireRecent([backup('rows', 'db', '10:00')], time('11:00'))).not.toThrow();
  expect(() => requireRecent([local('rows', '01:00', '11:50')], time('12:00'))).not.toThrow();
  const nightly = [
    backup('files', 'app', '01:00'),
    { ...backup('rows', 'db', '01:02'), Time: '2020-01-31T01:02:03.400Z' },
  ];
  expect(() => requireRecent(nightly, time('12:00'))).toThrow('use --at 2020-01-31T01:02:04Z');
  expect(() => requireRecent([...nightly, local('cache', '11:55')], time('12:00'))).toThrow('name it with --snapshot');
});

test("a stack's data includes its external volumes, and not those of other stacks", () => {
  const serviceOf = (Name: string, stack: string) => ({ Spec: { Name, Labels: { [STACK_LABEL]: stack } } });
  const services = [serviceOf('app', 'shop'), serviceOf('db', 'shop'), serviceOf('redis', 'blog')];
  const { Stack: _stack, ...external } = rows;
  const shared = { ...files, Replicas: ['app.1', 'redis.1'] };
  const find = (stack: string) => findStackData(stack, catalogOf([], [], services).services, [shared, external, cache]);
  expect(find('shop')).toEqual({ stack: 'shop', records: [shared, external], shared: [shared] });
  expect(find('db')).toBeUndefined();
});

test('only an export accepts a state that is much older than requested', async () => {
  const catalog = catalogOf([rows], [backup('rows', 'db', '01:00')]);
  const request = { stack: 'db', name: 'db', at: time('12:00'), ids: [] };
  await expect(chooseSnapshots(catalog, { ...request, use: 'restore' })).rejects.toThrow('older than requested');
  expect((await chooseSnapshots(catalog, { ...request, use: 'export' })).Steps.map(idsOf)).toEqual([['rows@01:00']]);
});
