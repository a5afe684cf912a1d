import { expect, test } from 'vitest';
import type { SnapshotHolder } from '../../model/index.ts';
import { HoldReconciler, initialHolds } from './holds.ts';

/** Returns a function that sends a list at a time in seconds, and returns the holds of the node's only snapshot. */
function nodeWith(holds: string[]) {
  const reconciler = new HoldReconciler();
  let snapshot = { id: 's1', holds };
  return (seconds: number, ...holders: SnapshotHolder[]) => {
    snapshot = reconciler.reconcile([snapshot], holders, seconds * 1_000)[0] ?? snapshot;
    return snapshot.holds;
  };
}

const release = { name: 'release', ids: ['s1', 'deleted'] };

test("a release's snapshot is held from its start until its holder has been gone for a while", () => {
  const send = nodeWith(initialHolds('release'));
  expect(send(1_000)).toEqual(['new']);
  expect(send(1_001, release)).toEqual(['new', 'release']);
  expect(send(1_061, release)).toEqual(['release']);
  expect(send(1_062)).toEqual(['release']);
  expect(send(1_122)).toEqual([]);
});

test('outdated lists between current ones release nothing', () => {
  const send = nodeWith([]);
  for (const seconds of [0, 600, 1_200]) {
    send(seconds, release);
    expect(send(seconds + 599)).toEqual(['release']);
  }
});

test('a hold that the node has set lasts as long as its holder is listed', () => {
  const send = nodeWith(['standby']);
  for (const seconds of [0, 60]) expect(send(seconds, { name: 'standby', ids: [] })).toEqual(['standby']);
  send(120);
  expect(send(180)).toEqual([]);
});
