import { expect, test } from 'vitest';
import { cluster } from '../../../test/support/store/fixtures.ts';
import { assert } from '../../base/index.ts';
import { Candidate, FAILURE_MEMORY_MS } from './candidate.ts';

const NOW = 1_000_000;

function candidate(): Candidate {
  const [node] = cluster({ nodes: 1 }).list('node');
  assert(node !== undefined, 'a cluster of one node');
  return new Candidate(node);
}

test('failures count for five minutes, each spec for itself', () => {
  const node = candidate();
  node.noteFailure('web.1', NOW);
  node.noteFailure('web.1', NOW + 1_000);
  node.noteFailure('api.1', NOW);
  expect(node.failuresOf('web.1', NOW + 1_000)).toBe(2);
  expect(node.failuresOf('api.1', NOW + 1_000)).toBe(1);
  expect(node.failuresOf('web.1', NOW + FAILURE_MEMORY_MS)).toBe(1);
  expect(node.failuresOf('web.1', NOW + FAILURE_MEMORY_MS + 1_000)).toBe(0);
});

test('a spec that nobody asks about any more is forgotten when another one fails after that time', () => {
  const node = candidate();
  node.noteFailure('gone.1', NOW);
  node.noteFailure('gone.2', NOW + 1);
  node.noteFailure('web.1', NOW + 2);
  node.noteFailure('gone.1', NOW + 3);
  node.noteFailure('api.1', NOW + 2 + FAILURE_MEMORY_MS);
  // Asked as of then: what is kept would count.
  expect(['gone.2', 'web.1', 'gone.1', 'api.1'].map((spec) => node.failuresOf(spec, NOW))).toEqual([0, 0, 2, 1]);
});

test('failures that are read out of order are kept as long as one of them counts', () => {
  const node = candidate();
  node.noteFailure('web.1', NOW + 1_000);
  node.noteFailure('web.1', NOW);
  node.noteFailure('api.1', NOW + 500 + FAILURE_MEMORY_MS);
  expect(node.failuresOf('web.1', NOW + 500 + FAILURE_MEMORY_MS)).toBe(1);
});
