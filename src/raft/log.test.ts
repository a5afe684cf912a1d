import { describe, expect, test } from 'vitest';
import { encodeConfiguration } from './configuration.ts';
import type { Entry } from './entry.ts';
import { RaftLog } from './log.ts';

const entry = (index: number, term: number, size = 1): Entry => ({
  index,
  term,
  kind: 'command',
  bytes: new Uint8Array(size),
});
const configurationEntry = (index: number, term: number, voters: readonly string[]): Entry => ({
  index,
  term,
  kind: 'configuration',
  bytes: encodeConfiguration({ voters, learners: [], outgoingVoters: [] }),
});
/** Creates a log with one entry for each of the given terms. */
function logOf(...terms: readonly number[]): RaftLog {
  return new RaftLog({
    hardState: undefined,
    snapshot: undefined,
    entries: terms.map((term, at) => entry(at + 1, term)),
  });
}
const termsOf = (log: RaftLog) =>
  Array.from({ length: log.lastIndex - log.baseIndex }, (_, at) => log.termAt(log.baseIndex + 1 + at));

describe('merge', () => {
  test('appends new entries and returns the first new index', () => {
    const log = logOf(1, 1);
    expect(log.merge([entry(2, 1), entry(3, 2)])).toBe(3);
    expect(termsOf(log)).toEqual([1, 1, 2]);
  });

  test('overwrites from the first conflicting term', () => {
    const log = logOf(1, 1, 1, 1);
    expect(log.merge([entry(2, 1), entry(3, 2)])).toBe(3);
    expect(termsOf(log)).toEqual([1, 1, 2]);
  });

  test('does not truncate when the entries are already present', () => {
    const log = logOf(1, 1, 2);
    expect(log.merge([entry(1, 1), entry(2, 1)])).toBeUndefined();
    expect(termsOf(log)).toEqual([1, 1, 2]);
  });

  test('never overwrites a committed entry', () => {
    const log = logOf(1, 1);
    log.commitTo(2);
    expect(() => log.merge([entry(2, 2)])).toThrow('a committed entry must not be overwritten');
  });

  test('skips compacted entries', () => {
    const log = logOf(1, 1, 1);
    log.commitTo(3);
    log.compactTo(2);
    expect(log.merge([entry(1, 1), entry(2, 1), entry(3, 1), entry(4, 1)])).toBe(4);
  });
});

test('finds the divergence point of two logs one term at a time', () => {
  // index          1  2  3  4  5  6  7
  const leader = logOf(1, 3, 3, 3, 5, 5, 5);
  const follower = logOf(1, 1, 1, 2, 2, 2);
  const hint = follower.findConflictByTerm(7, 5);
  expect(hint).toEqual({ index: 6, term: 2 });
  expect(leader.findConflictByTerm(hint.index, hint.term).index).toBe(1);
});

describe('the current configuration', () => {
  test('is the latest in the log, and reverts when that entry is overwritten', () => {
    const log = logOf(1);
    log.append(configurationEntry(2, 1, ['a']));
    log.append(configurationEntry(3, 1, ['a', 'b']));
    expect(log.configuration.voters).toEqual(['a', 'b']);
    log.merge([entry(3, 2)]);
    expect([log.configurationIndex, log.configuration.voters]).toEqual([2, ['a']]);
  });

  test('survives the compaction of its entry', () => {
    const log = logOf();
    log.append(configurationEntry(1, 1, ['a']));
    log.append(entry(2, 1));
    log.append(configurationEntry(3, 1, ['a', 'b']));
    log.commitTo(3);
    log.compactTo(2);
    expect(log.configurationAt(2).configuration.voters).toEqual(['a']);
    expect(log.configuration.voters).toEqual(['a', 'b']);
  });
});

test('distinguishes a removed member from one that has not been added yet', () => {
  const log = logOf();
  log.append(configurationEntry(1, 1, ['a']));
  log.append(configurationEntry(2, 1, ['a', 'b']));
  log.append(configurationEntry(3, 1, ['a']));
  const removals: number[] = [];
  for (const index of [1, 2, 3]) {
    log.commitTo(index);
    removals.push(log.removalIndex('b'));
  }
  expect(removals).toEqual([0, 0, 3]);
});

test('slice returns the entries that fit, and at least one', () => {
  const log = logOf();
  for (const [at, size] of [10, 3, 3, 3].entries()) log.append(entry(at + 1, 1, size));
  const indexes = (from: number) => log.slice(from, log.lastIndex, 6).map(({ index }) => index);
  expect(indexes(1)).toEqual([1]);
  expect(indexes(2)).toEqual([2, 3]);
  expect(indexes(4)).toEqual([4]);
});

test('clamps the recovered commit index to the last entry', () => {
  const hardState = { term: 3, vote: '', commit: 9 };
  expect(new RaftLog({ hardState, snapshot: undefined, entries: [entry(1, 1)] }).committed).toBe(1);
});
