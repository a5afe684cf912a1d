import { expect, test } from 'vitest';
import { minimise } from './minimize.ts';

const numbers = Array.from({ length: 40 }, (_, at) => at);

test('keeps just what makes it fail, wherever that stands', async () => {
  const fails = async (some: readonly number[]) => [3, 17, 39].every((number) => some.includes(number));
  expect(await minimise(numbers, fails)).toEqual([3, 17, 39]);
});

test('what fails whatever is left out shrinks to nothing', async () => {
  expect(await minimise(numbers, async () => true)).toEqual([]);
});

test('what can do without nothing stays whole', async () => {
  expect(await minimise(numbers, async (some) => some.length === numbers.length)).toEqual(numbers);
});
