import { expect, test } from 'vitest';
import { type HeldKey, LIFE_MS, nextTurn, OVERLAP_MS, sendingKey } from './rotation.ts';

const key = (Slot: 0 | 1, madeAt: number, knownSince?: number): HeldKey => ({
  Slot,
  PublicKey: `key${Slot}`,
  madeAt,
  ...(knownSince !== undefined && { knownSince }),
});

test('a key serves half a day, and then makes room for another', () => {
  expect(nextTurn([], 0)).toBe('make');
  const old = key(0, 0, 0);
  expect(nextTurn([old], LIFE_MS - 1)).toBeUndefined();
  expect(nextTurn([old], LIFE_MS)).toBe('make');
  const both = [old, key(1, LIFE_MS, LIFE_MS)];
  const turns = [0, OVERLAP_MS - 1, OVERLAP_MS, 2 * OVERLAP_MS - 1, 2 * OVERLAP_MS].map((ms) => [
    sendingKey(both, LIFE_MS + ms)?.PublicKey,
    nextTurn(both, LIFE_MS + ms),
  ]);
  expect(turns).toEqual([
    ['key0', undefined],
    ['key0', undefined],
    ['key1', undefined],
    ['key1', undefined],
    ['key1', 'drop'],
  ]);
});

test('a node that no manager hears goes on by the key that the others know', () => {
  const both = [key(0, 0, 0), key(1, LIFE_MS)];
  expect(nextTurn(both, 10 * LIFE_MS)).toBeUndefined();
  expect(sendingKey(both, 10 * LIFE_MS)?.PublicKey).toBe('key0');
});
