import { expect, test } from 'vitest';
import { minimize } from './minimize.ts';

const numbers = Array.from({ length: 40 }, (_, index) => index);

test('keeps only the items that cause the failure, at any position', async () => {
  const fails = async (subset: readonly number[]) => [3, 17, 39].every((number) => subset.includes(number));
  expect(await minimize(numbers, fails)).toEqual([3, 17, 39]);
});

test('returns nothing when every subset fails', async () => {
  expect(await minimize(numbers, async () => true)).toEqual([]);
});

test('keeps all items when every item is required', async () => {
  expect(await minimize(numbers, async (subset) => subset.length === numbers.length)).toEqual(numbers);
});
