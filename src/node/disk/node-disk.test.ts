import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { MemberContext } from '../member-context.ts';
import { startNodeDisk } from './node-disk.ts';

test('a full disk gives up its trash last, and only until it has space again', async () => {
  const stateDirectory = await mkdtemp(join(tmpdir(), 'ruche-disk-'));
  onTestFinished(() => rm(stateDirectory, { recursive: true }));
  const clock = new ManualClock();
  const full = { diskPressurePercent: 100, diskPressureBytes: Number.MAX_SAFE_INTEGER };
  const configuration = { stateDirectory, engine: 'embedded', sharedImages: 'shared', ...full };
  const steps: string[] = [];
  const pruneBuildCache = async () => void steps.push('build cache');
  const reclaim = async () => void steps.push('logs');
  async function freeSpace(place: string) {
    steps.push(`trash on the ${place}`);
    if (steps.length === 4) Object.assign(configuration, { diskPressureBytes: 0 });
    return true;
  }
  const context = {
    configuration,
    clock,
    log: { info: () => undefined, warn: () => undefined },
    node: { storage: { directories: [], pruneBuildCache }, taskLogs: { archive: { reclaim } } },
    copies: { hasTrashedVolumes: true, freeSpace },
  } as unknown as MemberContext;

  const disk = await startNodeDisk(context, { isNeeded: () => expect.unreachable(), onChange: () => undefined });
  clock.advance(60_000);
  await vi.waitUntil(() => disk.monitor.report.pressure === undefined, { timeout: 20_000 });
  await disk.stop();
  expect(steps).toEqual(['build cache', 'logs', 'trash on the disk', 'trash on the disk']);
});
