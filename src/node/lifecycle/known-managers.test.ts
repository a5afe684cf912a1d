import { expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import type { NodeId } from '../../model/index.ts';
import { KnownManagers } from './known-managers.ts';

const manager = (name: string) => ({ nodeId: name as NodeId, address: `${name}.example:2377` });
const three = ['a', 'b', 'c'].map(manager);

test('each attempt goes to another manager, and nodes begin at different ones', () => {
  const starts = new Set<NodeId | undefined>();
  for (let seed = 0; seed < 20; seed++) {
    const known = new KnownManagers('w' as NodeId, three, new SeededRandom(seed));
    const tried = [known.next(), known.next(), known.next()];
    expect(tried.toSorted()).toEqual(['a', 'b', 'c']);
    starts.add(tried[0]);
  }
  expect(starts.size).toBe(3);
});

test('a manager does not go to itself', () => {
  const known = new KnownManagers('a' as NodeId, three, new SeededRandom(1));
  expect([known.next(), known.next(), known.next()]).not.toContain('a');
  known.learn([manager('a')]);
  expect([known.next(), known.hasOthers]).toEqual([undefined, false]);
});

test('a new list counts from then on; an empty one would leave no way back', () => {
  const known = new KnownManagers('w' as NodeId, three, new SeededRandom(1));
  expect([known.learn(['a', 'b', 'c'].map(manager)), known.learn([])]).toEqual([false, false]);
  expect(known.all).toBe(three);
  expect(known.learn([manager('d')])).toBe(true);
  expect([known.next(), known.addressOf('d' as NodeId), known.addressOf('a' as NodeId)]).toEqual([
    'd',
    'd.example:2377',
    undefined,
  ]);
});

test('one that is preferred is the next, once', () => {
  const known = new KnownManagers('a' as NodeId, three, new SeededRandom(1));
  const [one, other] = [known.next(), known.next()];
  known.prefer(other as NodeId);
  expect([known.next(), known.next(), known.next()]).toEqual([other, one, other]);
  known.prefer('gone' as NodeId);
  expect(known.next()).toBe(one);
});
