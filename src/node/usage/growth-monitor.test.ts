import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { UsageArchive } from '../../history/index.ts';
import { USAGE_BUCKET_MS } from '../../model/index.ts';
import { GrowthMonitor } from './growth-monitor.ts';

const GB = 1e9;
const HOUR_MS = 3_600_000;
const diskWith = (usedGb: number) => ({
  totalBytes: 100 * GB,
  freeBytes: (100 - usedGb) * GB,
  totalInodes: 0,
  freeInodes: 0,
});

test('reports a disk that fills while another one is fuller', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'ruche-growth-'));
  const [clock, log] = [new ManualClock(100 * HOUR_MS), { warn: vi.fn() }];
  const archive = new UsageArchive(directory, log);
  const startedAt = clock.now();
  const hours = () => (clock.now() - startedAt) / HOUR_MS;
  const monitor = new GrowthMonitor({
    clock,
    log,
    archive,
    disks: () => new Map(Object.entries({ '/state': diskWith(85), '/pool': diskWith(10 * hours()) })),
    volumes: undefined,
    mountedVolumes: () => [],
    onChange: () => undefined,
  });
  const running = monitor.run();
  onTestFinished(async () => {
    monitor.stop();
    await Promise.all([running, archive.close()]);
    rmSync(directory, { recursive: true });
  });

  while (hours() < 4.5) {
    clock.advance(USAGE_BUCKET_MS);
    while (clock.nextTimer() === undefined) await nextTurn();
  }
  expect(monitor.diskGrowth).toEqual({ Path: '/pool', HoursLeft: 5, BytesPerDay: 240 * GB });
  expect(log.warn).not.toHaveBeenCalled();
});
