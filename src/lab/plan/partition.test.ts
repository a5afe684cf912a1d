import { expect, test } from 'vitest';
import { labOf } from '../../../test/support/lab/plan.ts';
import { parseGroups, partedPairs, partitionText } from './partition.ts';

const lab = labOf(3);
const pairs = (words: string, isOneWay = false) =>
  partedPairs(parseGroups(lab, words.split(' ')), isOneWay).map(([from, to]) => `${from.name}>${to.name}`);

test('groups do not reach each other, both ways; who is not named reaches all', () => {
  expect(pairs('node1 node2 / node3').sort()).toEqual(['node1>node3', 'node2>node3', 'node3>node1', 'node3>node2']);
});

test('one way, only what goes from a group to those after it is lost', () => {
  expect(pairs('node1 / node2 / node3', true)).toEqual(['node1>node2', 'node1>node3', 'node2>node3']);
});

test('a quoted | and commas are taken as well', () => {
  expect(parseGroups(lab, ['node1,node2 | node3'])).toEqual(parseGroups(lab, ['node1', 'node2', '/', 'node3']));
});

test.each([
  ['node1 node2', 'two groups of hosts or more'],
  ['node1 /', 'two groups of hosts or more'],
  ['node1 / node2 node1', 'node1 comes twice'],
  ['node1 / node7', 'no host node7'],
])('%s is refused', (words, text) => {
  expect(() => parseGroups(lab, words.split(' '))).toThrow(text);
});

test('it is told in the words in which it was asked for', () => {
  expect(partitionText(parseGroups(lab, ['node1', 'node2', '/', 'node3']), false)).toBe('node1 node2 / node3');
  expect(partitionText(parseGroups(lab, ['node1', '/', 'node3']), true)).toBe('from node1 to node3');
});
