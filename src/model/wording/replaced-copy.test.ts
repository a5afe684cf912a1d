import { expect, test } from 'vitest';
import { hour, trashedCopy } from '../../../test/support/trashed-copy.ts';
import { chooseUndoCopies, replacedCopiesOf } from './replaced-copy.ts';

const snapshot = trashedCopy('files', 1, 'before-restore', 'node1', 2);
const branchFrom = (hours: number) => ({ Generation: 2, From: { Time: hour(hours) } });

test('a restore keeps the replaced data in the trash and in a snapshot', () => {
  const volume = trashedCopy('files', 1, 'replaced', 'node1', 2);
  expect(replacedCopiesOf(branchFrom(1), [volume, snapshot])).toEqual([volume, snapshot]);
  expect(replacedCopiesOf(branchFrom(1), [snapshot])).toEqual([snapshot]);
});

test('a failover is not taken for the earlier restore of another volume in the group', () => {
  const leftBehind = trashedCopy('files', 1, 'superseded', 'node1', 4);
  expect(replacedCopiesOf(branchFrom(3), [snapshot, leftBehind])).toEqual([]);
});

test('a restore is undone with copies of one kind, also if the trash lacks an empty volume', () => {
  const entry = (name: string, reason: 'replaced' | 'before-restore') => ({
    copy: trashedCopy(name, 1, reason, 'node1', 2),
  });
  const trashed = [entry('rows', 'replaced'), entry('files', 'replaced')];
  const snapshots = [entry('rows', 'before-restore'), entry('files', 'before-restore')];
  expect(chooseUndoCopies([...trashed, ...snapshots])).toEqual(trashed);
  expect(chooseUndoCopies([...trashed.slice(1), ...snapshots])).toEqual(snapshots);
});
