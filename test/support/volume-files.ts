import {
  archivedStateFormat,
  ledgerFormat,
  markFormat,
  projectStateFormat,
  snapshotFormat,
} from '../../src/volumes/formats/formats.ts';
import type { StoredFormat } from '../../src/volumes/formats/stored-format.ts';

/** The type check fails until a new field of a format has a value here. */
function sample<T extends object>(name: string, format: StoredFormat<T>, value: Required<NoInfer<T>>) {
  return { name, format: format as unknown as StoredFormat<object>, value: value as object };
}

const start = { ClusterID: 'cluster1', At: 1.5 };
const position = { timeline: 'a1', count: 4 };
const bases = [
  { version: 'v2', entries: [{ path: '', kind: 'directory', mode: 0o755, content: '', sizeBytes: 0 } as const] },
];

/** A value of each format of `src/volumes/formats`, with all of its fields. */
export const volumeFileSamples = [
  sample('volume-mark', markFormat, {
    ID: 'record1',
    Name: 'ruche-trash-s1',
    Generation: 3,
    IsRequired: true,
    Hostnames: 'db.1 0123456789ab postgres',
    Fingerprint: '12-34',
    HostDirectory: { inode: '2', createdAt: 1_700_000_000, mountPoint: '/mnt/disk' },
    IsSuperseded: true,
    IsUnidentified: true,
    IsRetired: true,
    DataGeneration: 2,
    DivergedFrom: 1,
    Trash: { ID: 's1', Volume: 'shop_data', Stack: 'shop', At: 5, Start: start, IsPooled: true, HeldBy: 'restore1' },
  }),
  sample('snapshot-record', snapshotFormat, {
    id: 's1',
    volume: 'shop_data',
    recordId: 'record1',
    stack: 'shop',
    generation: 3,
    hostnames: 'db.1 0123456789ab postgres',
    isReceived: true,
    trashedAt: 8,
    isOutsidePool: true,
    reason: 'manual',
    takenAt: 5,
    unchangedUntil: 6,
    expiresAt: 7,
    subvolume: '/pool/ruche/volumes/1',
    ancestry: [position],
    isFormerStandby: true,
    isSuspect: true,
    difference: { file: '"rows"', comparedAt: 9 },
    trashStart: start,
    holds: ['standby:record1'],
  }),
  sample('standby-ledger', ledgerFormat, {
    sequence: 2,
    entries: [{ recordId: 'record1', snapshotId: 's1', generation: 3, position, sequence: 2, confirmedAt: 1.5 }],
  }),
  sample('project-state', projectStateFormat, {
    identity: '12-34',
    bases,
    earlierVersions: ['v2', 'v1'],
    choice: { version: 'v3', resolution: 'keep' },
    restored: { hasUntracked: true },
  }),
  sample('archived-project-state', archivedStateFormat, { bases, hasUntracked: false }),
];
