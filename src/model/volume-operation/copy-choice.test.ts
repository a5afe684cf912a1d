import { describe, expect, test } from 'vitest';
import { trashedCopy as copy, hour } from '../../../test/support/trashed-copy.ts';
import type { BackupSnapshot } from '../backup/kinds.ts';
import { chooseFromTrash, listCandidates, writtenBefore } from './copy-choice.ts';
import { keptCopyId, keptVolumeName, undoCommandOf, type VolumeOperation } from './volume-operation.ts';

/** The data fails over from node2 to node1 at 2:00, and a restore replaces it at 4:00. */
const record = {
  ID: 'rows',
  Generation: 3,
  Branches: [2, 3].map((Generation, at) => ({ Generation, At: hour(2 + 2 * at) })),
};
const replaced = copy('rows', 2, 'replaced', 'node1', 4);

describe.each([3, 5, 9])('with a former primary that is back at %i:00', (backAt) => {
  const leftBehind = copy('rows', 1, 'superseded', 'node2', backAt);
  const choose = (copies: BackupSnapshot[], records = [record], at?: string) => {
    const chosen = chooseFromTrash(copies, records, at);
    expect(chooseFromTrash(copies.toReversed(), records, at)).toBe(chosen);
    return chosen;
  };

  test('the trash yields the data that the restore has replaced, and never a substitute', () => {
    const snapshot = copy('rows', 2, 'automatic', 'node1', 3);
    expect(choose([leftBehind, replaced, snapshot])).toBe(replaced);
    expect(choose([leftBehind, snapshot])).toBeUndefined();
    expect(choose([leftBehind])).toBeUndefined();
  });

  test('a later move does not change that', () => {
    const source = copy('rows', 3, 'replaced', 'node1', 6);
    expect(choose([leftBehind, replaced, source], [{ ...record, Generation: 4 }])).toBe(replaced);
  });

  test('a time selects the data that was in use then', () => {
    const chosen = [1, 2.5, 4.5].map((at) => choose([leftBehind, replaced], [record], hour(at)));
    expect(chosen).toEqual([leftBehind, replaced, undefined]);
  });

  test('a removed volume has the highest generation, whether or not its record is left', () => {
    const removed = copy('rows', 3, 'removed', 'node1', 7);
    const copies = [copy('rows', 1, 'removed', 'node2', backAt), replaced, removed];
    expect([choose(copies), choose(copies, [])]).toEqual([removed, removed]);
    expect(choose(copies, [], hour(3))).toBeUndefined();
  });

  test('its data has no writes from after the failover', () => {
    expect(writtenBefore(leftBehind, record)).toBe(hour(2));
  });
});

test('records of one name are ordered by time on one node, and are ambiguous on several', () => {
  const [first, second] = [copy('first', 5, 'removed', 'node1', 1), copy('second', 1, 'removed', 'node1', 3)];
  const times = [undefined, hour(0), hour(2), hour(4)];
  expect(times.map((at) => chooseFromTrash([second, first], [], at))).toEqual([second, first, second, undefined]);
  expect(chooseFromTrash([first, { ...second, NodeID: 'node2' }], [])).toBeUndefined();
});

test('the candidates are the last copy of each generation, newest first', () => {
  const copies = [copy('rows', 2, 'automatic', 'node1', 3), replaced, copy('rows', 1, 'superseded', 'node2', 5)];
  expect(listCandidates(copies).split('\n').slice(1)).toEqual([
    expect.stringMatching(/--snapshot srows2re .*replaced data on node1, generation 2, in the trash since/),
    expect.stringMatching(/--snapshot srows1su .*on node2, generation 1/),
  ]);
});

test('the undo of a restore is one command that names the replaced copies by their IDs', () => {
  const names = ['data1', 'data2'];
  const undo = (status: Partial<VolumeOperation['Status']>) =>
    undoCommandOf({
      ID: 'op',
      Spec: { Source: { Kind: 'snapshot' }, Volumes: names.map((Name) => ({ Volume: { Name } })) },
      Status: { KeptVolumes: names.map((name) => keptVolumeName(name, 'op')), ...status },
    } as unknown as VolumeOperation);
  const [first, second] = names.map((name) => keptCopyId(name, 'op').slice(0, 8));
  expect(first).not.toBe(second);
  expect(undo({})).toBe(`ruche volume restore --snapshot ${first} --snapshot ${second}`);
  // The data in use was on another node, so the target has saved something else.
  expect(undo({ UndoSnapshots: ['s1'], OldCopies: [{ Name: 'data1', Hostname: 'node2' }] })).toBeUndefined();
});
