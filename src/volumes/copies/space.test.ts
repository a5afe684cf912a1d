import { expect, test } from 'vitest';
import type { LocalSnapshot } from '../pool/retention.ts';
import { chooseForSpace, orderHistories } from './space.ts';

const MINUTE_MS = 60_000;
const NOW = 600 * MINUTE_MS;

/** Returns a snapshot with an ID such as `bank5`. The path of its volume is the name. */
function snapshotOf(name: string, minute: number, holds: string[] = []): LocalSnapshot {
  const times = { takenAt: minute * MINUTE_MS, unchangedUntil: 0, expiresAt: 0 };
  return { id: name + minute, volume: name, recordId: name, subvolume: name, reason: 'automatic', holds, ...times };
}

/** Returns the IDs of the snapshots to delete. `data` has the number of bytes that each set of users shares. */
function choose(snapshots: readonly LocalSnapshot[], data: Record<string, number>, missingBytes: number): string[] {
  const samples = Object.entries(data).flatMap(([users, length]) => Array.from({ length }, () => users.split(' ')));
  const usage = { sampleBytes: 1, samples };
  const ordered = orderHistories(snapshots, usage, NOW);
  const candidates = ordered.map(({ id, recordId }) => ({ userId: id, recordId, isInTrash: false }));
  return chooseForSpace(candidates, usage, missingBytes).map(({ userId }) => userId);
}

test('thins a history before it drops the oldest snapshot, and takes only as much as is missing', () => {
  const history = [snapshotOf('db', 0, ['restore']), ...[1, 2, 3, 4, 5].map((minute) => snapshotOf('db', minute))];
  const data = Object.fromEntries(history.map(({ id }) => [id, 10]));
  expect(choose(history, data, 15)).toEqual(['db2', 'db4']);
  expect(choose(history, data, 1_000)).toEqual(['db2', 'db4', 'db3', 'db1', 'db5']);
});

test('the volume that grows loses its history first, although that of another is older and larger', () => {
  const snapshots = [snapshotOf('bank', 1), snapshotOf('bank', 500), snapshotOf('blog', 590), snapshotOf('blog', 595)];
  const data = { bank1: 500, 'bank500 bank': 900, bank: 5, blog595: 20, blog: 100 };
  expect(choose(snapshots, data, 20)).toEqual(['blog595']);
  expect(choose(snapshots, data, 21)).toEqual(['blog595', 'bank1']);
});

test('deletes all snapshots that share a deleted file, and no others', () => {
  const history = [1, 2, 3, 4].map((minute) => snapshotOf('db', minute));
  expect(choose(history, { 'db3 db4': 50, 'db1 db2 db3 db4 db': 500 }, 10)).toEqual(['db3', 'db4']);
});

test.each([
  ['its volume', { 'db1 db': 500 }],
  ['a held snapshot', { 'db1 db2': 500 }],
  ['a clone', { 'db1 preview': 500 }],
  ['nothing, if that is almost no data', { db1: 1 }],
])('keeps a snapshot that shares its data with %s', (_case, data) => {
  expect(choose([snapshotOf('db', 1), snapshotOf('db', 2, ['release'])], data, 100)).toEqual([]);
});
