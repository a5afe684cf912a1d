import { expect, test } from 'vitest';
import { RateLimit } from './rate-limit.ts';

test('allows a burst, then one per interval, and refills while idle', () => {
  const limit = new RateLimit({ burst: 3, intervalMs: 1_000 });
  const take = (now: number, times: number) => Array.from({ length: times }, () => limit.take('a', now));
  expect(take(0, 5)).toEqual([0, 0, 0, 1_000, 1_000]);
  expect(take(900, 1)).toEqual([100]);
  expect(take(1_000, 2)).toEqual([0, 1_000]);
  expect(limit.take('b', 1_000)).toBe(0);
  expect(take(10_000, 4)).toEqual([0, 0, 0, 1_000]);
});

test('evicts the least recently used key beyond 10,000 keys', () => {
  const limit = new RateLimit({ burst: 1, intervalMs: 1_000_000 });
  limit.take('first', 0);
  for (let key = 0; key < 10_000; key++) limit.take(`${key}`, 0);
  expect([limit.take('9999', 0), limit.take('first', 0)]).toEqual([1_000_000, 0]);
});
