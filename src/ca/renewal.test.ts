import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { type RenewalState, renewalReason, renewalRetryDelayMs, renewalTime } from './renewal.ts';

const certificate = { validFrom: 1_000, validUntil: 11_000 };

test('renews at a random time between 50% and 80% of the lifetime', () => {
  const random = new SeededRandom(1);
  const times = Array.from({ length: 200 }, () => renewalTime(certificate, 0, random));
  expect(Math.min(...times)).toBeGreaterThanOrEqual(6_000);
  expect(Math.max(...times)).toBeLessThanOrEqual(9_000);
  expect(Math.max(...times) - Math.min(...times)).toBeGreaterThan(2_500);
});

test('renews immediately when the renewal time has passed', () => {
  expect(renewalTime(certificate, 10_000, new SeededRandom(1))).toBe(10_000);
  expect(renewalTime(certificate, 99_000, new SeededRandom(1))).toBe(99_000);
});

test('backs off from seconds to minutes after failures', () => {
  const random = new SeededRandom(1);
  const delays = [1, 2, 3, 7, 100].map((failures) => renewalRetryDelayMs(failures, random));
  for (const [at, longest] of [5_000, 10_000, 20_000, 300_000, 300_000].entries()) {
    expect(delays[at]).toBeGreaterThanOrEqual(longest / 2);
    expect(delays[at]).toBeLessThan(longest);
  }
});

test('renews on age, role change, root rotation and key exposure', () => {
  const state: RenewalState = {
    now: 5,
    validFrom: 0,
    renewAt: 9,
    role: { certified: 'worker', assigned: 'worker' },
    issuer: { current: 'a', desired: undefined },
    isExposed: false,
  };
  expect(renewalReason(state)).toBeUndefined();
  expect(renewalReason({ ...state, issuer: { current: 'a', desired: 'a' } })).toBeUndefined();
  expect(renewalReason({ ...state, now: 9 })).toBe('time');
  expect(renewalReason({ ...state, now: -1 })).toBe('time');
  expect(renewalReason({ ...state, role: { certified: 'worker', assigned: 'manager' } })).toBe('role');
  expect(renewalReason({ ...state, issuer: { current: 'a', desired: 'b' } })).toBe('root');
  expect(renewalReason({ ...state, isExposed: true })).toBe('exposed-key');
});
