import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { type RenewalFacts, renewalPauseMs, renewalReason, renewalTime } from './renewal.ts';

const certificate = { validFrom: 1_000, validUntil: 11_000 };

test('a certificate is renewed between half and four fifths of its life, each at a time of its own', () => {
  const random = new SeededRandom(1);
  const times = Array.from({ length: 200 }, () => renewalTime(certificate, 0, random));
  expect(Math.min(...times)).toBeGreaterThanOrEqual(6_000);
  expect(Math.max(...times)).toBeLessThanOrEqual(9_000);
  expect(Math.max(...times) - Math.min(...times)).toBeGreaterThan(2_500);
});

test('one whose time is over is renewed now', () => {
  expect(renewalTime(certificate, 10_000, new SeededRandom(1))).toBe(10_000);
  expect(renewalTime(certificate, 99_000, new SeededRandom(1))).toBe(99_000);
});

test('pauses between tries that failed grow from seconds to minutes', () => {
  const random = new SeededRandom(1);
  const pauses = [1, 2, 3, 7, 100].map((failures) => renewalPauseMs(failures, random));
  for (const [at, longest] of [5_000, 10_000, 20_000, 300_000, 300_000].entries()) {
    expect(pauses[at]).toBeGreaterThanOrEqual(longest / 2);
    expect(pauses[at]).toBeLessThan(longest);
  }
});

test('besides its age, a certificate is renewed for another role, another root, and a key that was readable', () => {
  const facts: RenewalFacts = {
    now: 5,
    validFrom: 0,
    renewAt: 9,
    role: { certified: 'worker', told: 'worker' },
    issuer: { shown: 'a', wanted: undefined },
    isExposed: false,
  };
  expect(renewalReason(facts)).toBeUndefined();
  expect(renewalReason({ ...facts, issuer: { shown: 'a', wanted: 'a' } })).toBeUndefined();
  expect(renewalReason({ ...facts, now: 9 })).toBe('time');
  expect(renewalReason({ ...facts, now: -1 })).toBe('time');
  expect(renewalReason({ ...facts, role: { certified: 'worker', told: 'manager' } })).toBe('role');
  expect(renewalReason({ ...facts, issuer: { shown: 'a', wanted: 'b' } })).toBe('root');
  expect(renewalReason({ ...facts, isExposed: true })).toBe('exposed-key');
});
