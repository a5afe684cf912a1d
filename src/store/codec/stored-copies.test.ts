import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { anyRecord, firstRecord } from '../../../test/support/control/copy-histories.ts';
import { asRemovedRecord, findCopyViolation, type VolumeRecord } from '../../model/index.ts';
import { packCopies, unpackCopies } from './stored-copies.ts';

const Until = '2026-01-02T00:00:00Z';
const read = (fields: object) =>
  unpackCopies('volumeRecord', { ...firstRecord, Generation: 3, ...fields } as VolumeRecord);
const statesOf = ({ Copies = [] }: VolumeRecord) => Copies.map(({ NodeID, State }) => `${NodeID} ${State}`);
const formerPrimary = { FormerHolders: [{ NodeID: 'b', Role: 'primary', Generation: 2, Until }] };

test('every record is read as it was written, wherever it is stored', async () => {
  await fc.assert(
    fc.property(anyRecord, (record) => {
      const Records = [asRemovedRecord(record, Until)];
      const objects = [
        ['volumeRecord', record],
        ['volumeOperation', { Status: { FormerRecords: [record] } }],
        ['trashedObject', { Internal: { Item: { Kind: 'volumeRecord', Object: record } } }],
        ['trashedObject', { Internal: { Item: { Kind: 'removedRecords', Records } } }],
      ] as const;
      for (const [table, object] of objects) {
        const stored = packCopies(table, object);
        expect(JSON.stringify(stored)).not.toContain('"Copies"');
        expect(unpackCopies(table, stored)).toEqual(object);
      }
    }),
    { seed: 1 },
  );
});

test.each([
  ['a first sync', { Standby: { NodeID: 'b' } }, ['b receiving']],
  ['a standby', { Standby: { NodeID: 'b', HasCopy: true } }, ['b synced']],
  ['a change of the standby', { Standby: { NodeID: 'b', FormerNodeID: 'c' } }, ['b receiving', 'c replaced']],
  [
    'a failover',
    { ...formerPrimary, OldCopies: ['b'], FormerPrimaries: ['b'], Standby: { NodeID: 'b' } },
    ['b outdated', 'b receiving'],
  ],
  ['a marked volume', { ...formerPrimary, FormerPrimaries: ['b'] }, ['b superseded']],
  ['a volume in the trash', formerPrimary, ['b retired']],
  ['a forgotten failover', { NewerOn: ['b'], SkippedGeneration: 4 }, ['b newer']],
  ['an adopted volume', { ClaimedBy: 'a' }, ['a claimed']],
])('the fields of version 0.6 for %s keep their meaning', (_name, fields, states) => {
  const record = read(fields);
  expect(statesOf(record)).toEqual(states);
  expect(findCopyViolation(record)).toBeUndefined();
  expect(packCopies('volumeRecord', record)).toEqual({ ...firstRecord, Generation: 3, ...fields });
});

test('an old copy of version 0.5 does not go to the trash, and its snapshots stay unverified', () => {
  expect(read({ OldCopies: ['b'] }).Copies).toEqual([
    { NodeID: 'b', State: 'undecided', Generation: 2, Until: firstRecord.CreatedAt },
  ]);
});

test('fields that contradict each other keep every copy, and are reported', () => {
  const record = read({ Standby: { NodeID: 'b', HasCopy: true, FormerNodeID: 'c' } });
  expect(statesOf(record)).toEqual(['b synced', 'c replaced']);
  expect(findCopyViolation(record)).toBeDefined();
});
