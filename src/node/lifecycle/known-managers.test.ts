import { expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import type { NodeId } from '../../model/index.ts';
import { KnownManagers } from './known-managers.ts';

const manager = (name: string) => ({ nodeId: name as NodeId, address: `${name}.example:2377` });
const three = ['a', 'b', 'c'].map(manager);

test('rotates through the managers, starting at a random one', () => {
  const starts = new Set<NodeId | undefined>();
  for (let seed = 0; seed < 20; seed++) {
    const managers = new KnownManagers('w' as NodeId, three, new SeededRandom(seed));
    const tried = [managers.next(), managers.next(), managers.next()];
    expect(tried.toSorted()).toEqual(['a', 'b', 'c']);
    starts.add(tried[0]);
  }
  expect(starts.size).toBe(3);
});

test('never chooses the node itself', () => {
  const managers = new KnownManagers('a' as NodeId, three, new SeededRandom(1));
  expect([managers.next(), managers.next(), managers.next()]).not.toContain('a');
  managers.update([manager('a')]);
  expect([managers.next(), managers.hasOthers]).toEqual([undefined, false]);
});

test('accepts a new list, but ignores an empty one', () => {
  const managers = new KnownManagers('w' as NodeId, three, new SeededRandom(1));
  expect([managers.update(['a', 'b', 'c'].map(manager)), managers.update([])]).toEqual([false, false]);
  expect(managers.all).toBe(three);
  expect(managers.update([manager('d')])).toBe(true);
  expect([managers.next(), managers.addressOf('d' as NodeId), managers.addressOf('a' as NodeId)]).toEqual([
    'd',
    'd.example:2377',
    undefined,
  ]);
});

test('chooses a preferred manager next, and only once', () => {
  const managers = new KnownManagers('a' as NodeId, three, new SeededRandom(1));
  const [one, other] = [managers.next(), managers.next()];
  managers.prefer(other as NodeId);
  expect([managers.next(), managers.next(), managers.next()]).toEqual([other, one, other]);
  managers.prefer('gone' as NodeId);
  expect(managers.next()).toBe(one);
});

test('tries another manager first after a session, although the manager of that session has reordered the list', () => {
  for (let seed = 0; seed < 20; seed++) {
    const managers = new KnownManagers('w' as NodeId, three, new SeededRandom(seed));
    const current = managers.next() ?? '';
    managers.update([manager(current), ...three.filter(({ nodeId }) => nodeId !== current)]);
    const tried = [managers.next(), managers.next(), managers.next()];
    expect(tried[0]).not.toBe(current);
    expect(new Set(tried).size).toBe(3);
  }
});
