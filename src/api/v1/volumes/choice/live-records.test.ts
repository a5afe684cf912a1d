import { expect, test } from 'vitest';
import { type BackupSnapshot, isInHistory } from '../../../../model/index.ts';
import { hasOtherData, recordsLiveAt } from './live-records.ts';

const minute = (count: number) => `2030-01-01T00:${count}:00Z`;

const record = (ID: string, createdAt: number, fields = {}) => ({
  ...{ ID, Name: 'data', CreatedAt: minute(createdAt), Replicas: ['db.1'], ReplacedBranches: [] },
  ...fields,
});

const backup = (ID: string, takenAt: number, VolumeIDs?: string[], Kind: 'files' | 'dump' = 'files') =>
  ({
    ...{ ID, Kind, Time: minute(takenAt), ClusterID: '', NodeID: '', Hostname: '', Path: '', SizeBytes: 1 },
    ...(Kind === 'files' && { Volume: 'data' }),
    ...(VolumeIDs && { VolumeIDs }),
  }) satisfies BackupSnapshot;

/** Returns the IDs of the backups among which `--at` chooses. */
function candidates(records: ReadonlyArray<ReturnType<typeof record>>, backups: readonly BackupSnapshot[], at: number) {
  const live = recordsLiveAt(records, minute(at));
  return backups.filter((one) => !hasOtherData(one, live) && isInHistory(one, live, minute(at))).map(({ ID }) => ID);
}

test.each([
  ['a reset on the same node', [record('new', 30, { Replaces: 'old' })]],
  ['a reset that leaves the old record on another node', [record('old', 10, { Replicas: [] }), record('new', 30)]],
  ['a removal and a new deployment', [record('new', 30)]],
])('a time selects only the data that was live then, across %s', (_name, records) => {
  for (const kind of ['files', 'dump'] as const) {
    const backups = [backup('before', 20, ['old'], kind), backup('after', 40, ['new'], kind)];
    expect([25, 35, 45].map((at) => candidates(records, backups, at))).toEqual([['before'], [], ['after']]);
  }
});

test('a time between two resets does not select the data from before the first', () => {
  expect(candidates([record('third', 40, { Replaces: 'second' })], [backup('a', 10, ['first'])], 30)).toEqual([]);
});

test('a backup from before the first record belongs to that record, but not to its replacement', () => {
  expect(candidates([record('first', 20)], [backup('a', 10)], 30)).toEqual(['a']);
  expect(candidates([record('second', 20, { Replaces: 'first' })], [backup('a', 10)], 30)).toEqual([]);
});

test('a dump stays valid when its service gains a volume, but not when one of its volumes is reset', () => {
  const records = [record('data', 10), record('new', 30, { Name: 'logs' })];
  expect(candidates(records, [backup('a', 20, ['data'], 'dump')], 40)).toEqual(['a']);
  expect(candidates(records, [backup('a', 20, ['data', 'old'], 'dump')], 40)).toEqual([]);
});

test('the dump of a replicated database stays valid when a member is rebuilt', () => {
  const rebuilt = record('new', 30, { Replaces: 'old', IsReplicated: true });
  expect(candidates([rebuilt], [backup('a', 20, ['old'], 'dump')], 40)).toEqual(['a']);
});

test('a time before a reset does not select what a restore had discarded, and needs an ID if that is unknown', () => {
  const restore = { Generation: 2, At: minute(25), From: { Time: minute(10) } };
  const backups = [backup('restored', 10, ['old']), backup('discarded', 20, ['old'])];
  const reset = (ReplacedBranches?: object[]) => [record('new', 40, { Replaces: 'old', ReplacedBranches })];
  expect(candidates(reset([restore]), backups, 30)).toEqual(['restored']);
  expect(() => candidates(reset(), backups, 30)).toThrow('by its ID');
  expect(candidates(reset(), backups, 45)).toEqual([]);
});
