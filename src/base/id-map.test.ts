import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { randomCases } from '../../test/support/tier.ts';
import { IdMap } from './id-map.ts';

const anyKey = fc.oneof(fc.string({ maxLength: 3 }), fc.constantFrom('task1', 'task2', 'task12'));
const anyStep = fc.tuple(fc.constantFrom('set', 'delete'), anyKey, fc.nat());

test('matches Map in contents and order after any sequence of operations', async () => {
  await fc.assert(
    fc.property(fc.array(anyStep), (steps) => {
      const byId = new IdMap<string, number>();
      const reference = new Map<string, number>();
      for (const [kind, key, value] of steps) {
        if (kind === 'delete') for (const map of [byId, reference]) map.delete(key);
        else for (const map of [byId, reference]) map.set(key, value);
        expect([byId.has(key), byId.get(key), byId.size]).toEqual([
          reference.has(key),
          reference.get(key),
          reference.size,
        ]);
      }
      expect([...byId.entries()]).toEqual([...reference.entries()]);
      byId.clear();
      expect([byId.size, ...byId.entries()]).toEqual([0]);
    }),
  );
});

test('matches Map while growing to thousands of keys and shrinking again', () => {
  const byId = new IdMap<string, number>();
  const reference = new Map<string, number>();
  const random = new SeededRandom(1);
  for (const share of [0.9, 0.5, 0.1]) {
    for (let step = 0; step < 20_000; step++) {
      const key = `task${random.below(5_000)}`;
      if (random.below(1_000) < share * 1_000) for (const map of [byId, reference]) map.set(key, step);
      else for (const map of [byId, reference]) map.delete(key);
    }
    expect([...byId.entries()]).toEqual([...reference.entries()]);
    expect(byId.toArray()).toEqual([...reference.values()]);
    for (let number = 0; number < 5_000; number++)
      if (byId.get(`task${number}`) !== reference.get(`task${number}`)) expect.unreachable(`task${number}`);
  }
});

/** Makes the same changes in all maps. Of 2,000 changes, `share` set a key, and the others delete one. */
function modifyAtRandom(maps: Array<IdMap<string, number> | Map<string, number>>, random: SeededRandom, share: number) {
  for (let step = 0; step < 20; step++) {
    const key = `task${random.below(600)}`;
    if (random.below(2_000) < share) for (const map of maps) map.set(key, step);
    else for (const map of maps) map.delete(key);
  }
  if (random.below(400) === 0) for (const map of maps) map.clear();
}

test('matches Map when modified during iteration', () => {
  const random = new SeededRandom(2);
  for (let round = 0; round < randomCases(50); round++) {
    const byId = new IdMap<string, number>();
    const reference = new Map<string, number>();
    for (let number = 0; number < 300; number++) for (const map of [byId, reference]) map.set(`task${number}`, number);
    const iterators = [byId.entries(), reference.entries()].map((entries) => entries[Symbol.iterator]());
    const share = random.below(1_000);
    for (let isDone = false; !isDone;) {
      const [one, other] = iterators.map((iterator) => iterator.next());
      expect(one).toEqual(other);
      isDone = one?.done === true;
      modifyAtRandom([byId, reference], random, share);
    }
  }
});
