import { expect, test } from 'vitest';
import { cluster } from '../../../test/support/store/fixtures.ts';
import { Ladder } from './bucket-queue.ts';
import { Candidate } from './candidate.ts';
import { Touched } from './changed-nodes.ts';

function nodes(...tasks: readonly number[]): Candidate[] {
  const store = cluster({ nodes: tasks.length });
  return Array.from(store.list('node'), (node, at) => {
    const candidate = new Candidate(node, at);
    candidate.activeTasks = tasks[at] ?? 0;
    return candidate;
  });
}

function ladderOf(candidates: readonly Candidate[]): Ladder {
  const ladder = new Ladder();
  for (const candidate of candidates) ladder.add(candidate);
  return ladder;
}

const name = (candidate: Candidate | undefined) => candidate?.node.ID;

test('the node with the fewest tasks that will do comes first, also after tasks came and went', () => {
  const [a, b, c] = nodes(2, 0, 1) as [Candidate, Candidate, Candidate];
  const ladder = ladderOf([a, b, c]);
  const first = (...without: readonly Candidate[]) =>
    name(ladder.first({ willDo: (one) => !without.includes(one) }, 10));
  expect(first()).toBe('node2');
  expect(first(b)).toBe('node3');
  b.activeTasks = 5;
  ladder.update(b);
  expect(first()).toBe('node3');
  a.activeTasks = 0;
  ladder.update(a);
  expect(first()).toBe('node1');
  expect(first(a, b, c)).toBeUndefined();
});

test('no more nodes are looked at than allowed', () => {
  const ladder = ladderOf(nodes(0, 0, 0, 0));
  let looked = 0;
  expect(ladder.first({ willDo: () => ++looked > 3 }, 3)).toBeUndefined();
  expect(looked).toBe(3);
});

test('who was touched since is told once; what is long ago is not known any more', () => {
  const [a, b] = nodes(0, 0) as [Candidate, Candidate];
  const touched = new Touched();
  touched.note(a, 2);
  const { now } = touched;
  touched.note(b, 2);
  touched.note(a, 2);
  touched.note(b, 2);
  expect(Array.from(touched.since(now) ?? [], name)).toEqual(['node1', 'node2']);
  expect(Array.from(touched.since(touched.now) ?? [], name)).toEqual([]);
  for (let at = 0; at < 20_000; at++) touched.note(a, 2);
  expect(touched.since(now)).toBeUndefined();
  expect(Array.from(touched.since(touched.now - 1) ?? [], name)).toEqual(['node1']);
});
