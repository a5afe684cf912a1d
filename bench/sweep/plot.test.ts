import { expect, it } from 'vitest';
import { costTicks, plot } from './plot.ts';

it('encloses all costs in grid lines that span a factor of at least ten', () => {
  expect(costTicks([40, 45])).toEqual([30, 100, 300]);
  expect(costTicks([1.5, 120])).toEqual([1, 3, 10, 30, 100, 300]);
});

it('draws a constant cost per unit as a horizontal line', () => {
  const points = [10, 100].map((size) => ({ series: 'start', size, cpuMs: 5 }));
  expect(plot([{ title: 'Tasks', points }])).toMatch(/<polyline points="62,([\d.]+) 276,\1"/);
});
