import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { LocalReads, ReadRounds } from './reads.ts';

const threeVoters = { voters: ['a', 'b', 'c'], learners: [], outgoingVoters: [] };

test('reads that start while a request is in flight share the next request', () => {
  const reads = new LocalReads(new SeededRandom(1), 5);
  const first = reads.start();
  expect(reads.start()).toBe(first);
  expect(reads.nextToSend()).toBe(first);
  const second = reads.start();
  expect(second).toBe(first + 1);
  expect(reads.nextToSend()).toBeUndefined();
  reads.handleResponse({ requestId: first, index: 7 });
  expect(reads.nextToSend()).toBe(second);
  reads.handleResponse({ requestId: first, index: 9 });
  expect(reads.takeReady()).toEqual([{ requestId: first, index: 7 }]);
});

test('resends an unanswered request after a timeout, and immediately to a new leader', () => {
  const reads = new LocalReads(new SeededRandom(1), 2);
  const requestId = reads.start();
  reads.nextToSend();
  reads.tick();
  expect(reads.nextToSend()).toBeUndefined();
  reads.tick();
  expect(reads.nextToSend()).toBe(requestId);
  reads.markUnsent();
  expect(reads.nextToSend()).toBe(requestId);
});

test('a round is confirmed by responses to it or to a later round', () => {
  const rounds = new ReadRounds();
  expect(rounds.start(5)).toBe(false);
  rounds.request('a', 1);
  expect(rounds.start(5)).toBe(true);
  rounds.request('b', 2);
  expect(rounds.start(6)).toBe(false);
  expect(rounds.finish(threeVoters, 'a')).toBeUndefined();
  rounds.confirm('c', rounds.number);
  expect(rounds.finish(threeVoters, 'a')).toMatchObject({ index: 5, requests: new Map([['a', 1]]) });
  expect(rounds.start(6)).toBe(true);
  expect(rounds.finish(threeVoters, 'a')).toBeUndefined();
});
