import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { DiskLatencyTracker } from './worker.ts';

test('treats the disk as slow for one second after a slow write', () => {
  const clock = new ManualClock();
  const latency = new DiskLatencyTracker(clock, () => () => undefined);
  const write = (ms: number): void => {
    const stopTimer = latency.time();
    clock.advance(ms);
    stopTimer();
  };
  expect(latency.isFast).toBe(true);
  write(50);
  expect(latency.isFast).toBe(true);
  write(51);
  expect(latency.isFast).toBe(false);
  clock.advance(999);
  expect(latency.isFast).toBe(false);
  clock.advance(1);
  expect(latency.isFast).toBe(true);
});
