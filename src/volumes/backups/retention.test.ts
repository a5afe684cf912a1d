import { expect, test } from 'vitest';
import { DEFAULT_RETENTION, type Retention } from '../../model/index.ts';
import { findExpired } from './retention.ts';
import { backupOptions, type ResticSnapshot, type SnapshotOrigin } from './snapshot-tags.ts';

const NOTHING: Retention = { Last: 0, Hourly: 0, Daily: 0, Weekly: 0, Monthly: 0, Yearly: 0 };
const now = Date.parse('2030-06-01T00:00:00Z');
const serviceIds = new Set(['db', 'other', 'redeployed']);

/** Returns what restic lists for a backup. Its ID is its time. */
function stored(Time: string, fields: Partial<SnapshotOrigin> = {}): ResticSnapshot {
  const origin = { Kind: 'files', ClusterID: 'own', NodeID: 'node', Hostname: 'node1', Volume: 'data', Time } as const;
  const [path = '', hostname = '', tags = ''] = backupOptions({ ...origin, ...fields }).map((option) =>
    option.slice(option.indexOf('=') + 1),
  );
  return { id: Time, time: Time, hostname, paths: [`/${path}`], tags: tags.split(',') };
}

function kept(snapshots: readonly ResticSnapshot[], retention: Retention): string[] {
  const expired = findExpired(snapshots, { clusterId: 'own', retention, usedImages: new Set(), serviceIds, now });
  return snapshots.map(({ id }) => id).filter((id) => !expired.includes(id));
}

test.each<Partial<SnapshotOrigin>>([
  { Volume: 'other' },
  { NodeID: 'replacement' },
  { ServiceID: 'redeployed' },
  { Slot: 2 },
  { VolumeIDs: ['new'] },
  { IsAfterReset: true },
  { Kind: 'dump', Service: 'db' },
  { ClusterID: 'other' },
])('the only backup of a volume survives any policy and newer backups with %j', (difference) => {
  expect(kept([stored('2020-01-01'), stored('2030-01-01', difference)], NOTHING)).toEqual(['2020-01-01', '2030-01-01']);
});

test('the snapshots of another cluster never expire', () => {
  const snapshots = ['2030-01-01', '2030-01-02'].map((time) => stored(time, { ClusterID: 'other' }));
  expect(kept(snapshots, NOTHING)).toHaveLength(2);
});

test('a snapshot that is dated in the future does not displace the newest real one', () => {
  const snapshots = ['2030-01-01', '2030-01-02', '2040-01-01'].map((time) => stored(time));
  expect(kept(snapshots, { ...NOTHING, Last: 1 })).toEqual(['2030-01-02', '2040-01-01']);
});

test('a change of the hostnames of its replicas continues the series of a volume', () => {
  const Hostnames = [{ Replica: 'queue.1', Hostname: '0123456789ab', Repository: 'rabbitmq' }];
  expect(kept([stored('2030-01-01'), stored('2030-01-02', { Hostnames })], NOTHING)).toEqual(['2030-01-02']);
});

test('the default policy keeps the last backup of 7 days, 4 weeks and 6 months', () => {
  const days = Array.from({ length: 365 }, (_, day) =>
    new Date(Date.UTC(2029, 4, 16 + day)).toISOString().slice(0, 10),
  );
  const snapshots = days.map((day) => stored(day));
  expect(kept(snapshots, DEFAULT_RETENTION)).toEqual([
    ...['2029-12-31', '2030-01-31', '2030-02-28', '2030-03-31'],
    // April 28 and May 5 are Sundays.
    ...['2030-04-28', '2030-04-30', '2030-05-05'],
    ...days.slice(-7),
  ]);
});

test('no backup of a service expires while its last one has shrunk, even on its former node', () => {
  const snapshots = [
    ...['2030-01-01', '2030-01-02'].map((time) => stored(time, { ServiceID: 'db', NodeID: 'former' })),
    ...['2030-01-03', '2030-01-04'].map((time) => stored(time, { ServiceID: 'db' })),
    ...['2030-01-05', '2030-01-06'].map((time) => stored(time, { ServiceID: 'other' })),
  ];
  const options = { clusterId: 'own', retention: NOTHING, usedImages: new Set<string>(), serviceIds, now };
  expect(findExpired(snapshots, { ...options, shrunkIds: ['2030-01-04'] })).toEqual(['2030-01-05']);
});

test('no backup of a removed service expires, because its last one may have shrunk', () => {
  const snapshots = [
    ...['2030-01-01', '2030-01-02'].map((time) => stored(time, { ServiceID: 'removed' })),
    ...['2030-01-03', '2030-01-04'].map((time) => stored(time, { ServiceID: 'redeployed' })),
  ];
  expect(kept(snapshots, NOTHING)).toEqual(['2030-01-01', '2030-01-02', '2030-01-04']);
});

test('nothing expires in the first day after a restore of the cluster', () => {
  const snapshots = ['2030-01-01', '2030-01-02'].map((time) => stored(time));
  const options = { clusterId: 'own', retention: NOTHING, usedImages: new Set<string>(), serviceIds, now };
  const expiredAfter = (hours: number) => findExpired(snapshots, { ...options, restoredAt: now - hours * 3_600_000 });
  expect([expiredAfter(23), expiredAfter(24)]).toEqual([[], ['2030-01-01']]);
});

test.each(['format=2', 'slot=damaged'])(
  'a backup with the tag %s never expires, nor do the images it may need',
  (tag) => {
    const refused = ['2020-01-01', '2020-01-02'].map((time) => {
      const snapshot = stored(time, { Kind: 'cluster' });
      return { ...snapshot, tags: [...(snapshot.tags ?? []), tag] };
    });
    const image = stored('2020-01-03', { Kind: 'image', Image: `sha256:${'a'.repeat(64)}` });
    const others = [stored('2030-01-01'), stored('2030-01-02')];
    expect(kept([...refused, image, ...others], NOTHING)).toEqual([
      '2020-01-01',
      '2020-01-02',
      '2020-01-03',
      '2030-01-02',
    ]);
  },
);
