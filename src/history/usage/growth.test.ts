import { expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { predictFullDisk } from './growth.ts';

const HOUR_MS = 3_600_000;
const GB = 1e9;

/** Returns hourly points of a disk of 100 GB. `usedAt` gets the hours since the first point. */
function historyOf(hours: number, usedAt: (hour: number) => number, totalAt = (_hour: number) => 100) {
  return Array.from({ length: hours }, (_, hour) => ({
    age: hours - 1 - hour,
    values: [usedAt(hour) * GB, totalAt(hour) * GB],
  }));
}

const predict = (...history: Parameters<typeof historyOf>) => predictFullDisk(historyOf(...history), HOUR_MS);

test('reports a steady growth a week before the disk is full, and not earlier', () => {
  expect(predict(96, (hour) => 50 + hour / 5)).toEqual({ HoursLeft: 144, BytesPerDay: 4.8 * GB });
  expect(predict(96, (hour) => 40 + hour / 5)).toBeUndefined();
});

test('keeps a prediction that moves just beyond a week', () => {
  const history = historyOf(96, (hour) => 40 + hour / 5);
  expect(predictFullDisk(history, HOUR_MS, true)).toMatchObject({ HoursLeft: 192 });
});

test('finds a flood within hours, also on a new node', () => {
  expect(predict(96, (hour) => 20 + 10 * Math.max(0, hour - 92))).toMatchObject({ HoursLeft: 5 });
  expect(predict(4, (hour) => 20 + 10 * hour)).toMatchObject({ HoursLeft: 5 });
  expect(predict(3, (hour) => 20 + 30 * hour)).toBeUndefined();
});

test('finds a file that is added once a day', () => {
  expect(predict(96, (hour) => 60 + 6 * Math.floor(hour / 24))).toMatchObject({ BytesPerDay: 6 * GB });
});

test('forgets the growth of a disk that was enlarged', () => {
  const enlarged = (hour: number) => (hour < 94 ? 100 : 110);
  expect(predict(96, (hour) => 75 + hour / 5, enlarged)).toBeUndefined();
});

test('ignores an import of a few hours on each of the following days', () => {
  for (let start = 0; start < 80; start++) {
    const imported = (hour: number) => 20 + 10 * Math.min(4, Math.max(0, hour - start));
    expect(predict(96, imported), `from hour ${start}`).toBeUndefined();
  }
});

test.each([1, 2, 3, 4, 5])('ignores one jump of any size, and logs that are rotated daily (seed %i)', (seed) => {
  const random = new SeededRandom(seed);
  for (let round = 0; round < 100; round++) {
    const [at, size, offset] = [random.below(96), random.below(70), random.below(24)];
    expect(predict(96, (hour) => 20 + (hour >= at ? size : 0))).toBeUndefined();
    expect(predict(96, (hour) => 80 + ((hour + offset) % 24) / 10)).toBeUndefined();
  }
});
