import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { sleep } from './sleep.ts';

test('resolves after the delay', async () => {
  const clock = new ManualClock();
  const slept = sleep(clock, 100);
  expect(clock.nextTimer()).toBe(100);
  clock.advance(100);
  await slept;
});

test('resolves early and leaves no timer when the signal aborts', async () => {
  const clock = new ManualClock();
  const controller = new AbortController();
  const slept = sleep(clock, 100, controller.signal);
  controller.abort();
  await slept;
  await sleep(clock, 100, controller.signal);
  expect(clock.nextTimer()).toBeUndefined();
});
