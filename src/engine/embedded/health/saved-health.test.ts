import { expect, test } from 'vitest';
import { decodeHealth } from './saved-health.ts';

const health = { Status: 'unhealthy', FailingStreak: 4, Log: [] };
const text = JSON.stringify({ version: 1, startedAt: '2026-01-01T00:00:00Z', health });

test('accepts saved health from this run and ignores corrupt data or another run', () => {
  expect(decodeHealth(text, '2026-01-01T00:00:00Z')).toEqual(health);
  expect(decodeHealth(text, '2026-01-01T00:00:01Z')).toBeUndefined();
  expect(decodeHealth(text, undefined)).toBeUndefined();
  for (const corrupt of [
    '',
    text.slice(0, -3),
    'null',
    '{}',
    text.replace('unhealthy', 'fine'),
    text.replace('"version":1', '"version":2'),
    text.replace('"FailingStreak":4', '"FailingStreak":"4"'),
  ])
    expect(decodeHealth(corrupt, '2026-01-01T00:00:00Z')).toBeUndefined();
});
