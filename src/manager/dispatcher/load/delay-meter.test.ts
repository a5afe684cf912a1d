import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { DelayMeter } from './delay-meter.ts';

test('ignores normal delays, limits a single one, and forgets it after 30 seconds', () => {
  const clock = new ManualClock();
  const meter = new DelayMeter(clock, () => false);
  meter.start();
  meter.recordBarrier(400);
  expect(meter.delayMs).toBe(0);
  meter.recordBarrier(60_000);
  for (let step = 1; step < 60; step++) clock.advance(500);
  expect(meter.delayMs).toBe(10_000);
  clock.advance(500);
  expect(meter.delayMs).toBe(0);
});
