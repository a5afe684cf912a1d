import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { formatDuration, parseDuration } from './duration.ts';
import { parseWrittenTime } from './written-time.ts';

const NOW = Date.UTC(2030, 5, 1);
const DAY_NS = 86_400e9;
const parse = (text: string) => parseWrittenTime(text, NOW, 'Europe/Paris');

test.each([
  ['2030-01-31T08:00Z', '2030-01-31T08:00:00Z'],
  ['2030-01-31t08:00:01.5z', '2030-01-31T08:00:01.5Z'],
  ['2030-01-31 08:00 UTC', '2030-01-31T08:00:00Z'],
  ['2030-01-31 08:00:00 +0530', '2030-01-31T02:30:00Z'],
  ['2030-01-31 08:00', '2030-01-31T07:00:00Z'],
  ['2030-01-31', '2030-01-31T00:00:00Z'],
  ['365d', '2029-06-01T00:00:00Z'],
])('reads %s as %s', (text, utc) => {
  expect(parse(text)).toEqual({ kind: 'valid', instant: Date.parse(utc) });
});

test.each([
  ['2030-02-30', 'does not exist'],
  ['2030-01-31T24:30Z', 'does not exist'],
  ['2030-01-31T08:00+25:00', 'offset does not exist'],
  ['2030-01-31 14:30 (UTC)', 'use a duration'],
  ['2030-01-31 14:30 IST', 'use a duration'],
  ['2030-01-31T14:30[Asia/Tokyo]', 'use a duration'],
  ['01/02/2030', 'use a duration'],
  ['2030-03-31 02:30', 'skip or repeat'],
  ['2030-10-27 02:30', 'skip or repeat'],
])('refuses %s', (text, reason) => {
  expect(parse(text)).toEqual({ kind: 'invalid', reason: expect.stringContaining(reason) });
});

test('reads every time that it could have printed', async () => {
  const dates = fc.date({ min: new Date('1970-01-01'), max: new Date('9999-12-31'), noInvalidDate: true });
  await fc.assert(
    fc.property(dates, (date) => {
      expect(parse(date.toISOString())).toEqual({ kind: 'valid', instant: date.getTime() });
    }),
  );
});

test('a duration has days and weeks, and the range of a Go duration', async () => {
  expect(['365d', '1w1d', '1d12h', '.5d'].map(parseDuration)).toEqual([365, 8, 1.5, 0.5].map((days) => days * DAY_NS));
  for (const text of ['', 'd', '1', '1y', '1M', '1,5h', '-1s', '110000d']) expect(parseDuration(text)).toBeUndefined();
  await fc.assert(
    fc.property(fc.nat(100_000 * 24), (hours) => {
      const nanoseconds = hours * 3_600e9;
      expect(parseDuration(formatDuration(BigInt(hours) * 3_600_000_000_000n))).toBe(nanoseconds);
    }),
  );
});
