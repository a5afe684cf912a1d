import { expect, test } from 'vitest';
import { JoinLimiter } from './join-limiter.ts';

const fail = (limiter: JoinLimiter, address: string, times: number, now = 0) => {
  for (let i = 0; i < times; i++) limiter.recordFailure(address, now);
};

test('allows ten failures, then doubles the delay up to one minute', () => {
  const limiter = new JoinLimiter();
  fail(limiter, '192.0.2.1', 10);
  expect(limiter.waitMs('192.0.2.1', 0)).toBe(0);
  const pauses = Array.from({ length: 8 }, () => {
    fail(limiter, '192.0.2.1', 1);
    return limiter.waitMs('192.0.2.1', 0);
  });
  expect(pauses).toEqual([1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000]);
  expect(limiter.waitMs('192.0.2.1', 59_000)).toBe(1_000);
  expect(limiter.waitMs('192.0.2.2', 0)).toBe(0);
});

test('resets after ten minutes without a failure', () => {
  const limiter = new JoinLimiter();
  fail(limiter, 'a', 30);
  fail(limiter, 'a', 1, 600_000);
  expect(limiter.waitMs('a', 600_000)).toBe(0);
});

test('groups an IPv6 /64, and an IPv4 address with its mapped form', () => {
  const limiter = new JoinLimiter();
  for (let i = 0; i < 11; i++) limiter.recordFailure(`2001:db8::${i}:1`, 0);
  expect(limiter.waitMs('2001:db8:0:0:ffff::9%eth0', 0)).toBe(1_000);
  expect(limiter.waitMs('2001:db8:0:1::1', 0)).toBe(0);
  fail(limiter, '192.0.2.1', 11);
  expect(limiter.waitMs('::ffff:192.0.2.1', 0)).toBe(1_000);
  expect(limiter.waitMs('::ffff:192.0.2.2', 0)).toBe(0);
});

test('tracks at most 10,000 peers', () => {
  const limiter = new JoinLimiter();
  fail(limiter, 'first', 11);
  fail(limiter, 'second', 11);
  fail(limiter, 'first', 1);
  for (let i = 0; i < 9_999; i++) limiter.recordFailure(`10.0.${i >> 8}.${i & 255}`, 0);
  expect(limiter.waitMs('first', 0)).toBe(2_000);
  expect(limiter.waitMs('second', 0)).toBe(0);
});
