import { expect, test } from 'vitest';
import { testLab } from '../../../test/support/lab/plan.ts';
import { blockedPairs, describePartition, parseGroups } from './partition.ts';

const lab = testLab(3);
const pairs = (words: string, isOneWay = false) =>
  blockedPairs(parseGroups(lab, words.split(' ')), isOneWay).map(([from, to]) => `${from.name}>${to.name}`);

test('blocks both directions between groups and leaves unlisted hosts connected', () => {
  expect(pairs('node1 node2 / node3').sort()).toEqual(['node1>node3', 'node2>node3', 'node3>node1', 'node3>node2']);
});

test('blocks only traffic to later groups in a one-way partition', () => {
  expect(pairs('node1 / node2 / node3', true)).toEqual(['node1>node2', 'node1>node3', 'node2>node3']);
});

test('accepts | and commas as separators', () => {
  expect(parseGroups(lab, ['node1,node2 | node3'])).toEqual(parseGroups(lab, ['node1', 'node2', '/', 'node3']));
});

test.each([
  ['node1 node2', 'at least two groups of hosts'],
  ['node1 /', 'at least two groups of hosts'],
  ['node1 / node2 node1', 'node1 appears more than once'],
  ['node1 / node7', 'no host node7'],
])('rejects %s', (words, text) => {
  expect(() => parseGroups(lab, words.split(' '))).toThrow(text);
});

test('describes a partition with the groups as they were given', () => {
  expect(describePartition(parseGroups(lab, ['node1', 'node2', '/', 'node3']), false)).toBe('node1 node2 / node3');
  expect(describePartition(parseGroups(lab, ['node1', '/', 'node3']), true)).toBe('from node1 to node3');
});
