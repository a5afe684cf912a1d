import { expect, test } from 'vitest';
import { hour, trashedCopy } from '../../../test/support/trashed-copy.ts';
import { replacedCopyOf } from './replaced-copy.ts';

const snapshot = trashedCopy('files', 1, 'before-restore', 'node1', 2);
const branchFrom = (hours: number) => ({ Generation: 2, From: { Time: hour(hours) } });

test('a restore has replaced the volume in the trash, or else the snapshot that it took', () => {
  const volume = trashedCopy('files', 1, 'replaced', 'node1', 2);
  expect(replacedCopyOf(branchFrom(1), [volume, snapshot])).toBe(volume);
  expect(replacedCopyOf(branchFrom(1), [snapshot])).toBe(snapshot);
});

test('a failover is not taken for the earlier restore of another volume in the group', () => {
  const leftBehind = trashedCopy('files', 1, 'superseded', 'node1', 4);
  expect(replacedCopyOf(branchFrom(3), [snapshot, leftBehind])).toBeUndefined();
});
