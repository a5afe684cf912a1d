import { expect, test } from 'vitest';
import { alternate } from './bench.ts';
import { medianInterval, summarize } from './statistics.ts';

const name = { bench: 'b', case: 'c', unit: 'ms' } as const;

test('reports the minimum, median, 99th percentile and maximum', () => {
  const samples = Array.from({ length: 200 }, (_, i) => i + 1).reverse();
  expect(summarize(name, samples)).toEqual({ ...name, n: 200, min: 1, median: 100.5, p99: 198, max: 200 });
});

test('computes the ratio as the median of paired ratios, not the ratio of the medians', () => {
  expect(summarize(name, [10, 30, 100], [10, 10, 100])).toMatchObject({ baseline: 10, ratio: 1 });
});

test('takes the confidence interval of the median from the binomial ranks', () => {
  const upTo = (count: number) => Array.from({ length: count }, (_, i) => i + 1);
  // The binomial distribution has 3.5% of its mass beyond these ranks.
  expect(medianInterval(upTo(15).reverse())).toEqual([4, 12]);
  expect(medianInterval(upTo(100))).toEqual([41, 60]);
  expect(medianInterval(upTo(4))).toBeUndefined();
});

test('alternates the case and the baseline, and discards the first round', async () => {
  const calls: string[] = [];
  const measure = async () => calls.push('case');
  const baseline = async () => calls.push('baseline');
  const { samples } = await alternate(3, { measure, baseline }, new AbortController().signal);
  expect(samples).toHaveLength(3);
  expect(calls).toEqual(['case', 'baseline', 'baseline', 'case', 'case', 'baseline', 'baseline', 'case']);
});
