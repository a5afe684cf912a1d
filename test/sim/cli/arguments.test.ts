import { expect, test } from 'vitest';
import { parseArguments } from './arguments.ts';

test('seeds are a number of them, a range, or one', () => {
  const seeds = (line: string) => parseArguments(line.split(' ')).seeds;
  expect(['--seeds 5', '--seeds 3-9', '--seed 0'].map(seeds)).toEqual([
    [1, 5],
    [3, 9],
    [0, 0],
  ]);
});

test.each(['0', '9-3'])('--seeds %s is refused: a run of nothing would pass', (seeds) => {
  expect(() => parseArguments(['--seeds', seeds])).toThrow('names no seed');
});
