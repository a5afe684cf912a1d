import { expect, test } from 'vitest';
import { clusterObject } from '../../store/testing.ts';
import { brakeWarnings } from './brake-warning.ts';

test('as long as tasks are left on nodes that vanished, that is said', () => {
  const cluster = clusterObject();
  const Internal = { ...cluster.Internal, Brake: { Since: 1_000, Until: 31_000, Lost: 4, Of: 9 } };
  expect(brakeWarnings({ ...cluster, Internal }, 2_500)).toEqual([
    'WARNING: 4 of 9 nodes were lost at once: their tasks are replaced in 29 s unless they are back',
  ]);
  expect(brakeWarnings({ ...cluster, Internal }, 31_000)).toEqual([]);
  expect(brakeWarnings(cluster, 2_500)).toEqual([]);
});
