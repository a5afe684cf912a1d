import { expect, test } from 'vitest';
import { parseArguments } from './arguments.ts';

test('parses seeds as a count, a range or a single seed', () => {
  const seeds = (line: string) => parseArguments(line.split(' ')).seeds;
  expect(['--seeds 5', '--seeds 3-9', '--seed 0'].map(seeds)).toEqual([
    [1, 5],
    [3, 9],
    [0, 0],
  ]);
});

test.each(['0', '9-3'])('rejects --seeds %s because an empty run would pass', (seeds) => {
  expect(() => parseArguments(['--seeds', seeds])).toThrow('is an empty range');
});
