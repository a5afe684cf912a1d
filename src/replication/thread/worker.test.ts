import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { DiskPatience } from './worker.ts';

test('a slow write ends the patience with the disk for a second', () => {
  const clock = new ManualClock();
  const patience = new DiskPatience(clock, () => () => undefined);
  const write = (ms: number): void => {
    const written = patience.time();
    clock.advance(ms);
    written();
  };
  expect(patience.isQuick).toBe(true);
  write(50);
  expect(patience.isQuick).toBe(true);
  write(51);
  expect(patience.isQuick).toBe(false);
  clock.advance(999);
  expect(patience.isQuick).toBe(false);
  clock.advance(1);
  expect(patience.isQuick).toBe(true);
});
