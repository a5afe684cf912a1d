import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { NodeId } from '../../model/index.ts';
import { NetdSupervisor } from './supervisor.ts';

test('retries a failed netd start after one second without another call', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-netd-'));
  const clock = new ManualClock();
  const netd = new NetdSupervisor({ path: join(directory, 'run/netd.sock'), clock, log: { warn: () => undefined } });
  onTestFinished(async () => {
    // Waiting for netd to exit uses the manual clock.
    const ticks = setInterval(() => clock.advance(10), 10);
    await netd.stop().finally(() => clearInterval(ticks));
    await rm(directory, { recursive: true });
  });
  const config = { records: new Map(), nodeId: 'node1' as NodeId, ports: new Map(), addresses: [], isLinked: false };
  await expect(netd.configure(config)).rejects.toMatchObject({ code: 'netd-failed' });
  await mkdir(join(directory, 'run'));
  clock.advance(1_000);
  await expect.poll(() => netd.mayBeRunning).toBe(true);
});
