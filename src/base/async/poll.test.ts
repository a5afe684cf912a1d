import { expect, test } from 'vitest';
import type { Clock } from '../clock.ts';
import { poll } from './poll.ts';

const timing = { timeoutMs: 100, intervalMs: 10 };

/** Returns a clock that jumps to the time of each timer. */
function jumpingClock(): Clock {
  let now = 0;
  return {
    now: () => now,
    after(delayMs, wake) {
      now += delayMs;
      const immediate = setImmediate(wake);
      return () => clearImmediate(immediate);
    },
  };
}

test.for([
  { holdsAt: 0, result: true, endsAt: 0 },
  { holdsAt: 25, result: true, endsAt: 30 },
  { holdsAt: 100, result: true, endsAt: 100 },
  { holdsAt: 101, result: false, endsAt: 100 },
])('returns $result for a condition that holds after $holdsAt ms', async ({ holdsAt, result, endsAt }) => {
  const clock = jumpingClock();
  expect(await poll(clock, timing, () => clock.now() >= holdsAt)).toBe(result);
  expect(clock.now()).toBe(endsAt);
});

test('rejects when the signal aborts', async () => {
  const controller = new AbortController();
  const polling = poll(jumpingClock(), { ...timing, signal: controller.signal }, () => false);
  controller.abort(new Error('interrupted'));
  await expect(polling).rejects.toThrow('interrupted');
});
