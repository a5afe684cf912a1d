import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { LocalReads, ReadRounds } from './reads.ts';

const three = { voters: ['a', 'b', 'c'], learners: [], outgoingVoters: [] };

test('reads that begin while a question is on its way share the next', () => {
  const reads = new LocalReads(new SeededRandom(1), 5);
  const first = reads.begin();
  expect(reads.begin()).toBe(first);
  expect(reads.take()).toBe(first);
  const second = reads.begin();
  expect(second).toBe(first + 1);
  expect(reads.take()).toBeUndefined();
  reads.answer({ ticket: first, index: 7 });
  expect(reads.take()).toBe(second);
  reads.answer({ ticket: first, index: 9 });
  expect(reads.takeReady()).toEqual([{ ticket: first, index: 7 }]);
});

test('a question that is not answered is asked again, and another leader is asked at once', () => {
  const reads = new LocalReads(new SeededRandom(1), 2);
  const ticket = reads.begin();
  reads.take();
  reads.tick();
  expect(reads.take()).toBeUndefined();
  reads.tick();
  expect(reads.take()).toBe(ticket);
  reads.forgetAsked();
  expect(reads.take()).toBe(ticket);
});

test('a round is confirmed by answers to it or to a later one', () => {
  const rounds = new ReadRounds();
  expect(rounds.begin(5)).toBe(false);
  rounds.request('a', 1);
  expect(rounds.begin(5)).toBe(true);
  rounds.request('b', 2);
  expect(rounds.begin(6)).toBe(false);
  expect(rounds.finish(three, 'a')).toBeUndefined();
  rounds.confirm('c', rounds.number);
  expect(rounds.finish(three, 'a')).toMatchObject({ index: 5, requests: new Map([['a', 1]]) });
  expect(rounds.begin(6)).toBe(true);
  expect(rounds.finish(three, 'a')).toBeUndefined();
});
