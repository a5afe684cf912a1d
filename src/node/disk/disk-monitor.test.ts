import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { CHECK_INTERVAL_MS, DiskMonitor } from './disk-monitor.ts';

test('measures the services once a minute under pressure, and reports only a new result', async () => {
  const clock = new ManualClock();
  const disk = { totalBytes: 1_000, freeBytes: 500, totalInodes: 0, freeInodes: 0 };
  const Users = [{ ServiceID: 'web', Place: 'containers', Amount: 900 }] as const;
  const [findUsers, onChange] = [vi.fn(async () => Users), vi.fn()];
  const monitor = new DiskMonitor({
    ...{ clock, findUsers, onChange, paths: ['/state'], log: { info: vi.fn(), warn: vi.fn() } },
    thresholds: { diskPressurePercent: 10, diskPressureBytes: 100 },
    reclaim: async () => undefined,
    measure: async () => disk,
  });
  onTestFinished(() => monitor.stop());
  const runWith = async (freeBytes: number, durationMs: number) => {
    disk.freeBytes = freeBytes;
    for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += CHECK_INTERVAL_MS) {
      clock.advance(CHECK_INTERVAL_MS);
      await nextTurn();
    }
    return [monitor.report.pressure?.Users, findUsers.mock.calls.length, onChange.mock.calls.length];
  };
  await monitor.start();
  expect(await runWith(500, 90_000)).toEqual([undefined, 0, 0]);
  expect(await runWith(10, 90_000)).toEqual([Users, 2, 2]);
  expect(await runWith(500, 90_000)).toEqual([undefined, 2, 3]);
});
