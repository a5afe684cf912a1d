import { setImmediate } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { StandbyWorld } from '../../../test/support/control/standby-world.ts';
import type { StandbyInventory } from '../../model/index.ts';
import { StandbyMonitor } from './monitor.ts';

const hang = () => new Promise<never>(() => undefined);

function start() {
  const { view, standby } = new StandbyWorld();
  const clock = new ManualClock();
  const describeStandby = vi.fn(async (): Promise<StandbyInventory> => ({ sequence: 1, entries: [], snapshotIds: [] }));
  const monitor = new StandbyMonitor(clock, { describeStandby });
  /** It never resolves if the monitor waits for longer than `waitMs`. */
  const read = async (waitMs = 0) => {
    const reading = monitor.read(view);
    clock.advance(waitMs);
    return (await reading).get(standby)?.kind;
  };
  return { clock, describeStandby, read };
}

test('readers share one call to a node', async () => {
  const { describeStandby, read } = start();
  expect([...(await Promise.all([read(), read()])), await read()]).toEqual(['inventory', 'inventory', 'inventory']);
  expect(describeStandby).toHaveBeenCalledOnce();
});

test('a node that hangs delays only the first reader, and its last response counts until the call fails', async () => {
  const { clock, describeStandby, read } = start();
  await read();
  describeStandby.mockImplementation(hang);
  clock.advance(5_000);
  expect([await read(1_000), await read()]).toEqual(['inventory', 'inventory']);
  clock.advance(9_000);
  await setImmediate();
  clock.advance(5_000);
  expect(await read()).toBe('failed');
});

test('an old response is not used, because its copy would seem to be behind', async () => {
  const { clock, describeStandby, read } = start();
  await read();
  describeStandby.mockImplementation(hang);
  clock.advance(60_000);
  expect(await read(1_000)).toBeUndefined();
});
