import { expect, test } from 'vitest';
import { backupsOf, type VolumeRecordInfo } from '../../../../contract/index.ts';
import type { BackupSnapshot } from '../../../../model/index.ts';
import { findDumpBeside, selectSnapshots as select } from './by-id.ts';
import { selectLocalAt } from './by-time.ts';

function selectSnapshots(
  snapshots: readonly BackupSnapshot[],
  id: string,
  name: string | undefined,
  IsReplicated = false,
) {
  const records = [{ Name: 'data', Replicas: ['db.1'], IsReplicated } as VolumeRecordInfo];
  return select(snapshots, id, name, { records, nowMs: Date.UTC(2030, 0) });
}

const snapshot = (ID: string, Time: string, Volume: string, NodeID = 'node1'): BackupSnapshot => ({
  ...{ ID, Time, Volume, NodeID, Path: `/${Volume}.tar` },
  ...{ Kind: 'files', ClusterID: 'cluster', Hostname: 'host', Service: 'db', Slot: 1, SizeBytes: 1 },
});
const series = [
  snapshot('a1', '1', 'data'),
  snapshot('a2', '1', 'wal'),
  snapshot('b1', '2', 'data'),
  snapshot('b2', '2', 'wal'),
];

test('"latest" selects all volumes of the newest backup', () => {
  expect(selectSnapshots(series, 'latest', 'db').map(({ ID }) => ID)).toEqual(['b1', 'b2']);
});

test('"latest" never chooses between nodes, even if they have the same hostname', () => {
  const withReplacement = [...series, snapshot('c1', '3', 'data', 'node2')];
  expect(() => selectSnapshots(withReplacement, 'latest', 'db')).toThrow('choose one by its ID');
});

test('"latest" never chooses between a removed service and its successor', () => {
  const recreated = { ...snapshot('c1', '3', 'data'), ServiceID: 'new' };
  expect(() => selectSnapshots([...series, recreated], 'latest', 'db')).toThrow('choose one by its ID');
});

test('"latest" refuses a backup that has saved only some of the volumes', () => {
  expect(() => selectSnapshots([...series, snapshot('c1', '3', 'data')], 'latest', 'db')).toThrow(
    'does not include volume wal',
  );
});

test('"latest" follows the ID of a volume through a move, but not to an empty successor', () => {
  const untagged = snapshot('a', '1', 'data');
  const original = { ...snapshot('b', '2', 'data'), VolumeIDs: ['one'] };
  const moved = { ...snapshot('c', '3', 'data', 'node2'), VolumeIDs: ['one'] };
  const empty = { ...snapshot('d', '4', 'data'), VolumeIDs: ['two'], IsAfterReset: true };
  expect(selectSnapshots([untagged, original], 'latest', 'db')).toEqual([original]);
  expect(selectSnapshots([original, moved], 'latest', 'db')).toEqual([moved]);
  for (const older of [untagged, original])
    expect(() => selectSnapshots([older, empty], 'latest', 'db')).toThrow('choose one by its ID');
});

test('"latest" takes the files of a volume whose service also has a dump of several volumes', () => {
  const { Volume: _volume, ...common } = snapshot('d', '1', 'data');
  const dump = { ...common, Kind: 'dump', Path: '/db.1.dump', VolumeIDs: ['data', 'uploads'] } as const;
  const files = { ...snapshot('f', '1', 'uploads'), VolumeIDs: ['uploads'] };
  expect(selectSnapshots([dump, files], 'latest', 'uploads')).toEqual([files]);
});

test('the one archive of a shared volume belongs to the backup of each service, also after a rename', () => {
  const of = (Service: string, Volume: string, Time = '1') => ({
    ...snapshot(`${Volume}${Time}`, Time, Volume),
    ...{ Service, ServiceID: Service, VolumeIDs: [Volume] },
  });
  const shared = (Time: string) => ({ ...of('app', 'uploads', Time), SharedWith: ['db'] });
  const latest = (all: BackupSnapshot[], name: string) => {
    const users = { uploads: ['app.1', `${name}.1`], data: [`${name}.1`], cache: ['app.1'] };
    const records = Object.entries(users).map(([ID, Replicas]) => ({ ID, Name: ID, Replicas }) as VolumeRecordInfo);
    return selectSnapshots(backupsOf(name, all, records), 'latest', name).map(({ ID }) => ID);
  };
  const saved = [of('app', 'cache'), shared('1'), of('db', 'data')];
  for (const all of [saved, saved.toReversed()])
    for (const name of ['db', 'renamed']) expect(latest(all, name).sort()).toEqual(['data1', 'uploads1']);
  // The backup of the other service alone does not count.
  expect(latest([...saved, of('app', 'uploads', '2')], 'db')).toEqual(['uploads1', 'data1']);
  const dump = { ...of('db', 'dump'), Kind: 'dump' } as const;
  expect(findDumpBeside([shared('1')], [...saved, dump])).toBe(dump);
});

test('"latest" does not trust a snapshot that is dated in the future', () => {
  const future = snapshot('c1', '2999-01-01T00:00:00Z', 'data');
  expect(() => selectSnapshots([...series, future], 'latest', 'db')).toThrow('dated in the future');
});

test('a prefix must match exactly one snapshot', () => {
  expect(selectSnapshots(series, 'a2', undefined)).toEqual([series[1]]);
  expect(() => selectSnapshots(series, 'a', undefined)).toThrow('several');
  expect(() => selectSnapshots(series, 'c', 'db')).toThrow('there is no snapshot c of db');
});

test('"latest" follows a replicated database through rebuilt members, but not to an empty or another one', () => {
  const before = { ...snapshot('a', '1', 'data'), Kind: 'dump', VolumeIDs: ['one'], SizeBytes: 100 } as const;
  const after = { ...before, ID: 'b', Time: '2', NodeID: 'node2', Slot: 2, Path: '/db.2.dump', VolumeIDs: ['two'] };
  expect(selectSnapshots([before, after], 'latest', 'db', true)).toEqual([after]);
  expect(() => selectSnapshots([before, after], 'latest', 'db', false)).toThrow('choose one by its ID');
  for (const change of [{ SizeBytes: 10 }, { ServiceID: 'new' }])
    expect(() => selectSnapshots([before, { ...after, ...change }], 'latest', 'db', true)).toThrow('choose one');
});

test('--at takes the newest instant that has all volumes, and never a later one', () => {
  const local = (Time: string, volume: string): BackupSnapshot => ({
    ID: volume + Time,
    Time,
    Kind: 'files',
    VolumeIDs: [volume],
    ClusterID: '',
    NodeID: 'node',
    Hostname: '',
    Path: '',
    SizeBytes: 0,
  });
  const history = [
    local('1', 'a'),
    local('2', 'a'),
    local('2', 'b'),
    local('3', 'b'),
    local('4', 'a'),
    local('4', 'b'),
  ];
  const idsAt = (at: string) =>
    selectLocalAt(
      history,
      [
        { ID: 'a', Name: 'data' },
        { ID: 'b', Name: 'wal' },
      ],
      at,
      'db',
    ).map(({ ID }) => ID);
  expect(['0', '3', '4'].map(idsAt)).toEqual([[], ['a2', 'b2'], ['a4', 'b4']]);
  expect(() => idsAt('1')).toThrow('volume wal has no local snapshot from that time, so name one volume, such as data');
});

test('--at uses the trash to undo a restore, but skips what that restore had discarded', () => {
  const minute = (count: number) => `2030-01-01T00:${count}:00Z`;
  const local = (ID: string, count: number, trash = {}): BackupSnapshot => ({
    ...snapshot(ID, minute(count), 'data'),
    VolumeIDs: ['record'],
    Local: { Reason: 'automatic', UnchangedUntil: '', ExpiresAt: '', Generation: 1, ...trash },
  });
  const history = [local('good', 10), local('mistake', 20, { TrashedAt: minute(31) })];
  const Branches = [{ Generation: 2, At: minute(30), From: { Time: minute(10), Generation: 1 } }];
  const idAt = (count: number) =>
    selectLocalAt(history, [{ ID: 'record', Name: 'data', Branches }], minute(count), 'db')[0]?.ID;
  expect([25, 35].map(idAt)).toEqual(['mistake', 'good']);
});

test('an ID selects one snapshot, even if a standby has kept it too', () => {
  const copies = [snapshot('s11', '1', 'data'), snapshot('s11', '1', 'data', 'node2')];
  expect(selectSnapshots(copies, 's1', 'db')).toEqual([copies[0]]);
});
