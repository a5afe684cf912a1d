import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { NodeId } from '../../model/index.ts';
import { NodeKeeper } from './supervisor.ts';

test('a keeper that could not be started is tried again after a second, though nobody asks', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-keeper-'));
  const clock = new ManualClock();
  const keeper = new NodeKeeper({ path: join(directory, 'run/keeper.sock'), clock, log: { warn: () => undefined } });
  onTestFinished(async () => {
    // Its end is waited for by the clock.
    const ticks = setInterval(() => clock.advance(10), 10);
    await keeper.end().finally(() => clearInterval(ticks));
    await rm(directory, { recursive: true });
  });
  const wanted = { facts: new Map(), nodeId: 'node1' as NodeId, ports: new Map(), addresses: [], isLinked: false };
  await expect(keeper.keep(wanted)).rejects.toMatchObject({ code: 'network-keeper-failed' });
  await mkdir(join(directory, 'run'));
  clock.advance(1_000);
  await expect.poll(() => keeper.isThere).toBe(true);
});
