import { expect, test } from 'vitest';
import { StandbyWorld } from '../../../test/support/control/standby-world.ts';
import { standbyMetrics } from './standby-metrics.ts';

test('only a current copy is healthy and ready, and a missing one has no age', () => {
  const world = new StandbyWorld();
  const valuesWith = (ageMs?: number) => standbyMetrics(world.withCopy(ageMs)).map(({ samples }) => samples[0]?.value);
  expect(valuesWith(8_000)).toEqual([8, 1, 1]);
  expect(valuesWith(90_000)).toEqual([90, 0, 0]);
  expect(valuesWith()).toEqual([undefined, 0, 0]);
});
