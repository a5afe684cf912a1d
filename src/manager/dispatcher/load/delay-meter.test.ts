import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { DelayMeter } from './delay-meter.ts';

test('ignores normal delays, limits each long one, and forgets them after 30 seconds', () => {
  const clock = new ManualClock();
  const meter = new DelayMeter(clock, () => false);
  meter.start();
  meter.recordBarrier(400);
  expect(meter.delayMs).toBe(0);
  meter.recordBarrier(60_000);
  meter.recordBarrier(1_500);
  for (let step = 1; step < 60; step++) clock.advance(500);
  expect(meter.delayMs).toBe(11_000);
  clock.advance(500);
  expect(meter.delayMs).toBe(0);
});

test('counts a single delay only briefly, and again when another one follows', () => {
  const clock = new ManualClock();
  const meter = new DelayMeter(clock, () => false);
  meter.start();
  meter.recordBarrier(1_500);
  for (let step = 1; step < 4; step++) clock.advance(500);
  expect(meter.delayMs).toBe(1_000);
  clock.advance(500);
  expect(meter.delayMs).toBe(0);
  meter.recordBarrier(600);
  expect(meter.delayMs).toBe(1_100);
});
