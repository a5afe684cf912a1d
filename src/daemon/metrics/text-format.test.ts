import { expect, test } from 'vitest';
import { Histogram } from './histogram.ts';
import { durations, gauge } from './metric.ts';
import { formatMetrics } from './text-format.ts';

test('formats help, type, labels and values, and omits metrics without samples', () => {
  const nodes = gauge('nodes', 'Nodes\nby "state"', [
    { labels: { state: 'ready', path: 'C:\\"a"\n' }, value: 2.5 },
    { value: Number.POSITIVE_INFINITY },
  ]);
  expect(formatMetrics([nodes, gauge('absent', 'Nothing', undefined), gauge('is', 'Yes', true)])).toBe(
    [
      '# HELP nodes Nodes\\nby "state"',
      '# TYPE nodes gauge',
      'nodes{state="ready",path="C:\\\\\\"a\\"\\n"} 2.5',
      'nodes +Inf',
      '# HELP is Yes',
      '# TYPE is gauge',
      'is 1',
      '',
    ].join('\n'),
  );
});

test('histogram buckets are cumulative', () => {
  const histogram = new Histogram();
  for (const seconds of [0.001, 0.002, 1_000]) histogram.observe(seconds);
  const text = formatMetrics([durations('took_seconds', 'Time', histogram)]);
  expect(text).toContain('# TYPE took_seconds histogram\n');
  const lines = ['{le="0.0005"} 0', '{le="0.001"} 1', '{le="0.0025"} 2', '{le="300"} 2', '{le="+Inf"} 3'];
  for (const line of lines) expect(text).toContain(`took_seconds_bucket${line}\n`);
  expect(text).toContain('took_seconds_sum 1000.003\ntook_seconds_count 3\n');
});
