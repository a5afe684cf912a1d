import { expect, test } from 'vitest';
import { cluster } from '../../../../test/support/store/fixtures.ts';
import { BucketQueue } from './bucket-queue.ts';
import { Candidate } from './candidate.ts';
import { ChangedNodes } from './changed-nodes.ts';

function nodes(...tasks: readonly number[]): Candidate[] {
  const store = cluster({ nodes: tasks.length });
  return Array.from(store.list('node'), (node, at) => {
    const candidate = new Candidate(node, at);
    candidate.activeTasks = tasks[at] ?? 0;
    return candidate;
  });
}

function createQueue(candidates: readonly Candidate[]): BucketQueue {
  const queue = new BucketQueue();
  for (const candidate of candidates) queue.add(candidate);
  return queue;
}

const name = (candidate: Candidate | undefined) => candidate?.node.ID;

test('returns the acceptable node with the fewest tasks, also after task counts change', () => {
  const [a, b, c] = nodes(2, 0, 1) as [Candidate, Candidate, Candidate];
  const queue = createQueue([a, b, c]);
  const first = (...excluded: readonly Candidate[]) =>
    name(queue.first({ accepts: (candidate) => !excluded.includes(candidate) }, 10));
  expect(first()).toBe('node2');
  expect(first(b)).toBe('node3');
  b.activeTasks = 5;
  queue.update(b);
  expect(first()).toBe('node3');
  a.activeTasks = 0;
  queue.update(a);
  expect(first()).toBe('node1');
  expect(first(a, b, c)).toBeUndefined();
});

test('examines at most the given number of nodes', () => {
  const queue = createQueue(nodes(0, 0, 0, 0));
  let examined = 0;
  expect(queue.first({ accepts: () => ++examined > 3 }, 3)).toBeUndefined();
  expect(examined).toBe(3);
});

test('ChangedNodes reports each changed node once and forgets old changes', () => {
  const [a, b] = nodes(0, 0) as [Candidate, Candidate];
  const changedNodes = new ChangedNodes();
  changedNodes.record(a, 2);
  const { sequence } = changedNodes;
  changedNodes.record(b, 2);
  changedNodes.record(a, 2);
  changedNodes.record(b, 2);
  expect(Array.from(changedNodes.since(sequence) ?? [], name)).toEqual(['node1', 'node2']);
  expect(Array.from(changedNodes.since(changedNodes.sequence) ?? [], name)).toEqual([]);
  for (let at = 0; at < 20_000; at++) changedNodes.record(a, 2);
  expect(changedNodes.since(sequence)).toBeUndefined();
  expect(Array.from(changedNodes.since(changedNodes.sequence - 1) ?? [], name)).toEqual(['node1']);
});
