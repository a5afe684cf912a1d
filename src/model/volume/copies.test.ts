import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { changedRecord, SYNCED, withSyncedStandby } from '../../../test/support/control/copies.ts';
import { anyHistory, anyRecord, firstRecord } from '../../../test/support/control/copy-histories.ts';
import type { NodeId } from '../ids.ts';
import { copyHolderOf, findCopyViolation, holdersOf, type VolumeCopy } from './copies.ts';
import { asRemovedRecord } from './removed-record.ts';

const [a, b, c] = ['a', 'b', 'c'] as NodeId[] as [NodeId, NodeId, NodeId];
const Until = firstRecord.CreatedAt;

test('no sequence of changes violates an invariant', async () => {
  await fc.assert(
    fc.property(anyHistory, (history) => {
      expect(history.flatMap((record) => findCopyViolation(record) ?? [])).toEqual([]);
    }),
    { seed: 1 },
  );
});

test('a record never forgets a node to which it has given data, even when it is removed', async () => {
  await fc.assert(
    fc.property(anyHistory, (history) => {
      const given = new Set(history.flatMap(({ NodeID, Standby }) => [NodeID, Standby?.NodeID ?? NodeID]));
      const last = history.at(-1) ?? firstRecord;
      expect(given.difference(new Set(holdersOf(last))).size).toBe(0);
      expect(new Set(asRemovedRecord(last, Until).Copies.map(({ NodeID }) => NodeID))).toEqual(given);
    }),
    { seed: 1 },
  );
});

test('a write without a change leaves the copies as they are', async () => {
  await fc.assert(
    fc.property(anyRecord, (record) => {
      expect(changedRecord(record, {})).toEqual(record);
    }),
    { seed: 1 },
  );
});

test('a former standby keeps the copy to promote until its successor has one', () => {
  const replaced = changedRecord(withSyncedStandby(firstRecord, b), { Standby: { NodeID: c } });
  expect(copyHolderOf(replaced)).toBe(b);
  expect(copyHolderOf(changedRecord(replaced, {}, SYNCED))).toBe(c);
  expect(copyHolderOf(changedRecord(replaced, { Standby: { NodeID: b } }))).toBe(b);
  expect(copyHolderOf(changedRecord(replaced, {}, { kind: 'invalidated' }))).toBeUndefined();
});

test('a record lists only the last 32 past copies', () => {
  let record = firstRecord;
  for (let Generation = 2; Generation <= 40; Generation++)
    record = changedRecord(record, { NodeID: `node${Generation}` as NodeId, Generation });
  expect(record.Copies?.map(({ Generation }) => Generation)).toEqual(Array.from({ length: 32 }, (_, at) => 8 + at));
});

const copy = (NodeID: NodeId, State: VolumeCopy['State'], rest = {}) => ({ NodeID, State, Generation: 1, ...rest });

test.each([
  ['a second state', [copy(b, 'outdated', { Until }), copy(b, 'retired', { Until })]],
  ['the wrong end', [copy(b, 'retired')]],
  ['the node of the current data', [copy(a, 'outdated', { Until })]],
  ['the node of the current data', [copy(b, 'claimed')]],
  ['contradict the standby', [copy(b, 'synced')]],
  ['no standby waits for', [copy(b, 'replaced')]],
])('finds a violation: %s', (violation, Copies) => {
  expect(findCopyViolation({ ...firstRecord, Copies })).toContain(violation);
});
