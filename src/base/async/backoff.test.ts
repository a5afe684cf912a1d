import { expect, test } from 'vitest';
import { Backoff, backoffDelay } from './backoff.ts';

const policy = { initialMs: 100, maxMs: 500 };

test('doubles the delay up to the maximum and starts over after a reset', () => {
  const backoff = new Backoff(policy);
  expect(Array.from({ length: 5 }, () => backoff.next())).toEqual([100, 200, 400, 500, 500]);
  backoff.reset();
  expect(backoff.next()).toBe(100);
});

test('stays at the maximum when the exponent overflows', () => {
  expect(backoffDelay(policy, 5_000)).toBe(500);
});
