import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { renderChart } from './chart.ts';
import { publishResults, readResults } from './output.ts';
import { formatValue, mergeResults, type Results, type SystemId, type Trial } from './results.ts';
import { fullSizes, quickSizes, workloadIds } from './rows.ts';
import { renderTable, replaceSection } from './table.ts';

const common = { workload: 'scale', version: '1.0.0', startedAt: '2026-01-02T03:04:05.000Z' } as const;
const ok = (system: SystemId, scale: number): Trial => ({ ...common, system, status: 'ok', values: { scale } });
const failed = (system: SystemId, reason: string): Trial => ({ ...common, system, status: 'failed', reason });
const busy: Trial = {
  ...common,
  system: 'swarm',
  workload: 'busy-update',
  status: 'ok',
  values: { 'busy-start': 1, 'busy-update': 2 },
};

function results(trials: readonly Trial[], overrides: Partial<Results> = {}): Results {
  const machine = { cpus: 2, cpuModel: 'Test CPU', memoryGib: 8, kernel: '6.1' };
  return { machine, hasIpvs: true, sizes: fullSizes, missing: {}, trials, ...overrides };
}

describe('the table', () => {
  test('shows medians, marks the best system even if it is not Ruche, and describes the run', () => {
    const trials = [ok('swarm', 900), ok('ruche', 1_200), ok('ruche', 9_000), ok('ruche', 1_500)];
    expect(renderTable(results(trials)).split('\n')).toEqual([
      '| Workload | Ruche | Docker Swarm |',
      '|---|--:|--:|',
      '| Scale from 1 to 30 replicas | 1.5 s (1.2 s to 9.0 s) | **900 ms** |',
      '',
      'Lower is better, and the best result in each row is bold. Each value is the median of 1 to 3 rounds.',
      'The best and the worst round typically differ by 520% of the value, and at most by 520% (Ruche in "Scale from 1 to 30 replicas").',
      'Measured on 2026-01-02 with 2 CPUs (Test CPU), 8 GiB of memory and Linux 6.1.',
      'Versions: Ruche 1.0.0; Docker Swarm 1.0.0.',
    ]);
  });

  test('explains why a system cannot run a workload', () => {
    const requests: Trial = {
      ...ok('ruche', 0),
      workload: 'failed-requests',
      status: 'ok',
      values: { 'failed-requests': 3 },
    };
    const trials = [requests, ok('swarm', 400)];
    expect(renderTable(results(trials, { hasIpvs: false }))).toContain('Docker Swarm: its load balancer requires IPVS');
    expect(renderTable(results(trials))).not.toContain('IPVS');
  });

  test('summarizes the spread between rounds, unless there is only one', () => {
    const rounds = (system: SystemId, spread: number) => [ok(system, 100 - spread / 2), ok(system, 100 + spread / 2)];
    const text = renderTable(results([...rounds('ruche', 2), ...rounds('swarm', 40), ...rounds('nomad', 10)]));
    expect(text).toContain('typically differ by 10% of the value, and at most by 40% (Docker Swarm in');
    expect(renderTable(results([ok('ruche', 100)]))).not.toContain('differ');
  });

  test('marks all systems whose rounded values tie', () => {
    expect(renderTable(results([ok('ruche', 1_210), ok('swarm', 1_240)]))).toContain('| **1.2 s** | **1.2 s** |');
  });

  test('shows a failure with its reason, even if other rounds succeeded', () => {
    const text = renderTable(results([ok('ruche', 100), failed('ruche', 'timed out\nlog excerpt'), ok('swarm', 400)]));
    expect(text).toContain('| failed <sup>1</sup> | 400 ms |');
    expect(text).toMatch(/\n1\. Ruche: timed out\.$/);
  });

  test('shows n/a for a workload that a system did not run', () => {
    const text = renderTable(results([ok('ruche', 100), busy]));
    expect(text).toContain('| 100 ms | n/a <sup>1</sup> |');
    expect(text).toContain('1. Docker Swarm: the run did not include this workload.');
  });

  test('explains why a system was left out', () => {
    const text = renderTable(results([ok('ruche', 100)], { missing: { nomad: 'it is not installed' } }));
    expect(text).toContain('| Workload | Ruche |\n');
    expect(text).toContain('Nomad was left out: it is not installed.');
  });

  test.each([
    [['ruche', 'swarm'], /Nomad/],
    [['ruche', 'nomad'], /Swarm/],
  ] as const)('mentions no other system in a run of %j', (systems, other) => {
    const trials = systems.flatMap((system) => workloadIds.map((workload) => ({ ...ok(system, 1), workload })));
    expect(renderTable(results(trials, { hasIpvs: false }))).not.toMatch(other);
  });

  test('prints a shared note once, and mentions IPVS only if the kernel does not have it', () => {
    expect(renderTable(results([busy])).match(/<sup>\d<\/sup>|^\d\./gm)).toEqual([
      '<sup>1</sup>',
      '<sup>1</sup>',
      '1.',
    ]);
    expect(renderTable(results([busy]))).not.toContain('IPVS');
    expect(renderTable(results([busy], { hasIpvs: false }))).toContain('This kernel has no IPVS');
  });
});

test.each([
  [0.954, 'ms', '0.95 ms'],
  [9.97, 'ms', '10 ms'],
  [348.4, 'ms', '348 ms'],
  [999.7, 'ms', '1.0 s'],
  [205_400, 'ms', '205 s'],
  [1_300 * 2 ** 20, 'bytes', '1,300 MiB'],
] as const)('formats %d %s as %s', (value, unit, text) => {
  expect(formatValue(value, unit)).toBe(text);
});

describe('the chart', () => {
  const barWidths = (svg: string) =>
    [...svg.matchAll(/<rect x="\d+" y="\d+" width="(\d+)"/g)].map(([, w]) => Number(w));

  test('draws bars in proportion to the values, and keeps a tiny bar visible', () => {
    expect(barWidths(renderChart(results([ok('ruche', 1), ok('swarm', 2_000), ok('nomad', 4_000)])))).toEqual([
      1, 54, 108,
    ]);
  });

  test('names the versions with their runtimes', () => {
    const trial = { ...ok('ruche', 1), version: '1.0.0 with crun 1.21' };
    expect(renderChart(results([trial]))).toContain('Ruche 1.0.0 with crun 1.21');
  });

  test('labels a failure instead of drawing a bar for it', () => {
    const svg = renderChart(results([failed('ruche', 'timed out'), ok('swarm', 2_000)]));
    expect(barWidths(svg)).toEqual([108]);
    expect(svg).toContain('class="failed">failed</text>');
  });
});

describe('merging', () => {
  test('replaces all earlier trials of a workload and system, and keeps the others', () => {
    const earlier = results([failed('ruche', 'timed out'), ok('ruche', 1), ok('swarm', 2), busy]);
    const merged = mergeResults(earlier, results([ok('ruche', 3)]));
    expect(merged.trials).toEqual([ok('swarm', 2), busy, ok('ruche', 3)]);
  });

  test('no longer reports a system as left out once it has results', () => {
    const earlier = results([ok('ruche', 1)], { missing: { nomad: 'it is not installed' } });
    expect(mergeResults(earlier, results([ok('nomad', 2)])).missing).toEqual({});
  });

  test('rejects results with other sizes or from another machine', () => {
    const earlier = results([ok('ruche', 1)]);
    expect(() => mergeResults(earlier, results([], { sizes: quickSizes }))).toThrow('different "sizes"');
    const machine = { ...earlier.machine, cpus: 64 };
    expect(() => mergeResults(earlier, results([], { machine }))).toThrow('different "machine"');
  });
});

describe('publishing', () => {
  const page = 'before\n<!-- compare:start -->\nold\n<!-- compare:end -->\nafter\n';
  const published = results([ok('ruche', 100)]);

  function createCheckout(documentation: string): string {
    const root = mkdtempSync(join(tmpdir(), 'ruche-publish-'));
    onTestFinished(() => rmSync(root, { recursive: true }));
    mkdirSync(join(root, 'docs'));
    writeFileSync(join(root, 'README.md'), page);
    writeFileSync(join(root, 'docs/benchmarks.md'), documentation);
    return root;
  }

  test('replaces only the text between the markers', () => {
    expect(replaceSection(page, 'new')).toBe('before\n<!-- compare:start -->\n\nnew\n\n<!-- compare:end -->\nafter\n');
  });

  test('writes both pages, the chart and results that can be read again', () => {
    const root = createCheckout(page);
    publishResults(published, root);
    expect(readFileSync(join(root, 'README.md'), 'utf8')).toContain('docs/images/compare.svg');
    expect(readFileSync(join(root, 'docs/benchmarks.md'), 'utf8')).toContain(renderTable(published));
    expect(readFileSync(join(root, 'docs/images/compare.svg'), 'utf8')).toBe(renderChart(published));
    expect(readResults(join(root, 'docs/images/compare.json'))).toEqual(published);
  });

  test('changes nothing if a page has no markers', () => {
    const root = createCheckout('no markers');
    expect(() => publishResults(published, root)).toThrow('the page must contain');
    expect(readFileSync(join(root, 'README.md'), 'utf8')).toBe(page);
    expect(readdirSync(join(root, 'docs'))).toEqual(['benchmarks.md']);
  });

  test.each(['README.md', 'docs/benchmarks.md'])('finds the markers in %s', (file) => {
    const text = readFileSync(join(import.meta.dirname, '../..', file), 'utf8');
    expect(replaceSection(text, 'new table')).toContain('new table');
  });
});
