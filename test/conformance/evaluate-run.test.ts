import { expect, test } from 'vitest';
import type { Difference } from './difference.ts';
import { evaluateRun } from './evaluate-run.ts';

const listed: Difference = {
  group: 'g',
  calls: ['call'],
  expectedMismatches: ['status: expected 200 got 501'],
  reason: 'not implemented',
};
const runWithMismatches = (...mismatches: string[]) => ({
  calls: [{ group: 'g', name: 'call', mismatches }],
  waitsTimedOut: [],
});

test('accepts a listed mismatch and reports any other', () => {
  expect(evaluateRun(runWithMismatches('status: expected 200 got 501'), [listed], ['g']).unexpected).toEqual([]);
  expect(evaluateRun(runWithMismatches('status: expected 200 got 500'), [listed], ['g']).unexpected).toEqual([
    'g: call\n    status: expected 200 got 500',
  ]);
});

test('reports a listed difference as stale when the call matches, unless mayMatch is set', () => {
  expect(evaluateRun(runWithMismatches(), [listed], ['g']).stale).toEqual(['g: call']);
  expect(evaluateRun(runWithMismatches(), [{ ...listed, mayMatch: true }], ['g']).stale).toEqual([]);
});

test('reports a difference as unused when it applies to no call in the replayed groups', () => {
  const run = { calls: [], waitsTimedOut: [] };
  expect(evaluateRun(run, [listed], ['g']).unused).toEqual(['g: call']);
  expect(evaluateRun(run, [listed], ['other']).unused).toEqual([]);
});

test('reports a timed-out wait even when the later calls match', () => {
  const run = { ...runWithMismatches(), waitsTimedOut: ['g: rollback completed'] };
  expect(evaluateRun(run, [], ['g']).unexpected).toEqual(['g: rollback completed: wait timed out']);
});
