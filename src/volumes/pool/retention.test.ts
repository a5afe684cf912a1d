import { expect, test } from 'vitest';
import { findObsolete, type LocalSnapshot } from './retention.ts';

const MINUTE_MS = 60_000;
const DAY_MINUTES = 24 * 60;

function snapshotAt(minute: number, fields: Partial<LocalSnapshot> = {}): LocalSnapshot {
  const takenAt = minute * MINUTE_MS;
  return {
    id: String(minute),
    volume: 'data',
    recordId: 'record',
    subvolume: '/subvolume',
    reason: 'automatic',
    takenAt,
    unchangedUntil: takenAt,
    expiresAt: takenAt + DAY_MINUTES * MINUTE_MS,
    holds: [],
    ...fields,
  };
}

test('keeps the whole last hour, and one snapshot of each hour until it expires', () => {
  let history: LocalSnapshot[] = [];
  const end = 2 * DAY_MINUTES;
  for (let minute = 0; minute <= end; minute += 5) {
    history.push(snapshotAt(minute));
    const obsolete = findObsolete(history, minute * MINUTE_MS);
    history = history.filter((snapshot) => !obsolete.includes(snapshot));
  }
  const ages = history.map(({ id }) => end - Number(id)).reverse();
  expect(ages.slice(0, 13)).toEqual(Array.from({ length: 13 }, (_, at) => at * 5));
  expect(ages.slice(13)).toEqual(Array.from({ length: 23 }, (_, at) => 65 + at * 60));
});

test('a held snapshot never expires, and does not stand in for another', () => {
  const [plain, held] = [snapshotAt(0), snapshotAt(1, { holds: ['standby'] })];
  expect(findObsolete([plain, held], 120 * MINUTE_MS)).toEqual([]);
  expect(findObsolete([plain, held], Number.MAX_SAFE_INTEGER)).toEqual([plain]);
});

test('does not thin the last 100 requested snapshots, but lets them expire', () => {
  const history = Array.from({ length: 102 }, (_, minute) => snapshotAt(minute, { reason: 'manual' }));
  expect(findObsolete(history, 600 * MINUTE_MS)).toEqual(history.slice(0, 2));
  expect(findObsolete(history, Number.MAX_SAFE_INTEGER)).toEqual(history);
});
