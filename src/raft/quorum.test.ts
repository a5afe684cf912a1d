import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { hasQuorum, quorumIndex, voteResult } from './quorum.ts';

const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
const group = fc.subarray(ids, { minLength: 1 });
const joint = fc.record({ voters: group, outgoingVoters: fc.subarray(ids), learners: fc.constant([]) });

describe('a quorum', () => {
  test('has the highest index that a majority of each half has', async () => {
    const matches = fc.array(fc.nat(9), { minLength: ids.length, maxLength: ids.length });
    const property = fc.property(joint, matches, (configuration, match) => {
      const matchOf = (id: string) => match[ids.indexOf(id)] ?? 0;
      const isReplicated = (index: number) =>
        [configuration.voters, configuration.outgoingVoters]
          .filter((voters) => voters.length > 0)
          .every((voters) => 2 * voters.filter((id) => matchOf(id) >= index).length > voters.length);
      const index = quorumIndex(configuration, matchOf);
      expect([isReplicated(index), isReplicated(index + 1)]).toEqual([true, false]);
    });
    await fc.assert(property, { numRuns: 200 });
  });

  test('overlaps every other quorum of the same configuration', async () => {
    const property = fc.property(joint, fc.subarray(ids), (configuration, subset) => {
      const subsetHasQuorum = hasQuorum(configuration, (id) => subset.includes(id));
      const restHasQuorum = hasQuorum(configuration, (id) => !subset.includes(id));
      expect(subsetHasQuorum && restHasQuorum).toBe(false);
    });
    await fc.assert(property, { numRuns: 200 });
  });

  test('does not exist without voters', () => {
    expect(hasQuorum({ voters: [], learners: ['a'], outgoingVoters: [] }, () => true)).toBe(false);
  });
});

test('an election is pending while the outstanding votes can still decide it', () => {
  const configuration = { voters: ['a', 'b', 'c'], learners: [], outgoingVoters: [] };
  const result = (votes: Readonly<Record<string, boolean>>) =>
    voteResult(configuration, new Map(Object.entries(votes)));
  expect(result({ a: true })).toBe('pending');
  expect(result({ a: true, b: false })).toBe('pending');
  expect(result({ a: true, b: true })).toBe('won');
  expect(result({ a: true, b: false, c: false })).toBe('lost');
  expect(result({ a: true, x: true })).toBe('pending');
});
