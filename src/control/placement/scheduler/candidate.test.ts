import { expect, test } from 'vitest';
import { cluster } from '../../../../test/support/store/fixtures.ts';
import { assert } from '../../../base/index.ts';
import { Candidate, FAILURE_WINDOW_MS } from './candidate.ts';

const NOW = 1_000_000;

function candidate(): Candidate {
  const [node] = cluster({ nodes: 1 }).list('node');
  assert(node !== undefined, 'the cluster must have a node');
  return new Candidate(node);
}

test('counts failures per spec for five minutes', () => {
  const node = candidate();
  node.recordFailure('web.1', NOW);
  node.recordFailure('web.1', NOW + 1_000);
  node.recordFailure('api.1', NOW);
  expect(node.recentFailures('web.1', NOW + 1_000)).toBe(2);
  expect(node.recentFailures('api.1', NOW + 1_000)).toBe(1);
  expect(node.recentFailures('web.1', NOW + FAILURE_WINDOW_MS)).toBe(1);
  expect(node.recentFailures('web.1', NOW + FAILURE_WINDOW_MS + 1_000)).toBe(0);
});

test('prunes the expired failures of other specs when a failure is recorded', () => {
  const node = candidate();
  node.recordFailure('gone.1', NOW);
  node.recordFailure('gone.2', NOW + 1);
  node.recordFailure('web.1', NOW + 2);
  node.recordFailure('gone.1', NOW + 3);
  node.recordFailure('api.1', NOW + 2 + FAILURE_WINDOW_MS);
  // Query at the original time, so that any failure that was not pruned counts.
  expect(['gone.2', 'web.1', 'gone.1', 'api.1'].map((spec) => node.recentFailures(spec, NOW))).toEqual([0, 0, 2, 1]);
});

test('keeps failures recorded out of order while any of them is recent', () => {
  const node = candidate();
  node.recordFailure('web.1', NOW + 1_000);
  node.recordFailure('web.1', NOW);
  node.recordFailure('api.1', NOW + 500 + FAILURE_WINDOW_MS);
  expect(node.recentFailures('web.1', NOW + 500 + FAILURE_WINDOW_MS)).toBe(1);
});
