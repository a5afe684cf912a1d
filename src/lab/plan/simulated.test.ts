import { expect, test } from 'vitest';
import { planPools } from './simulated.ts';

test.each([
  [0, []],
  [499, [499]],
  [500, [250, 250]],
  [1_000, [333, 333, 334]],
  [4_700, [1_175, 1_175, 1_175, 1_175]],
])('divides %i simulated workers among processes as %j', (simulatedWorkers, counts) => {
  expect(planPools({ number: 1, simulatedWorkers }).map(({ count }) => count)).toEqual(counts);
});
