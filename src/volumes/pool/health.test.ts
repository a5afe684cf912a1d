import { setImmediate } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { PoolHealthMonitor } from './health.ts';

function startMonitor(errors = 0) {
  const clock = new ManualClock(0);
  const disk = { errors, write: async () => false };
  const monitor = new PoolHealthMonitor({
    clock,
    hasWriteFailed: () => disk.write(),
    countErrors: async () => disk.errors,
  });
  const stop = new AbortController();
  void monitor.run(stop.signal);
  onTestFinished(() => stop.abort());
  /** Lets some probe intervals pass, and returns the health. */
  const after = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      await setImmediate();
      clock.advance(1_000);
    }
    await setImmediate();
    return monitor.health;
  };
  return { disk, after };
}

test.each([
  ['fail', async () => true],
  ['hang', () => new Promise<boolean>(() => undefined)],
])('a pool is dead when its writes %s for ten seconds', async (_kind, write) => {
  const { disk, after } = startMonitor();
  await after(3);
  disk.write = write;
  expect([await after(9), await after(2)]).toEqual([undefined, 'dead']);
});

test('one successful write starts the ten seconds again', async () => {
  const { disk, after } = startMonitor();
  for (let round = 0; round < 3; round++) {
    disk.write = async () => true;
    expect(await after(8)).toBeUndefined();
    disk.write = async () => false;
    await after(2);
  }
});

test('only errors since the start make a pool failing, until its counters are reset', async () => {
  const { disk, after } = startMonitor(7);
  expect(await after(3)).toBeUndefined();
  disk.errors = 8;
  expect(await after(2)).toBe('failing');
  disk.errors = 0;
  expect(await after(2)).toBeUndefined();
  disk.errors = 1;
  expect(await after(2)).toBe('failing');
});

test('the errors of failed writes do not make a pool failing before it is dead', async () => {
  const { disk, after } = startMonitor();
  await after(3);
  Object.assign(disk, { errors: 5, write: async () => true });
  expect(await after(5)).toBeUndefined();
});
