import type { Clock } from '../base/index.ts';

/** The longest delay that Node.js timers support. A longer delay would fire immediately. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/** Returns a clock that counts milliseconds since the Unix epoch and is monotonic within this process. */
export function systemClock(): Clock {
  const offset = Date.now() - performance.now();
  const now = () => Math.round(offset + performance.now());
  return {
    now,
    wall: () => Date.now(),
    after: (delayMs, wake) => {
      const due = now() + delayMs;
      let timer: NodeJS.Timeout;
      // Node.js timers can fire a millisecond early. Re-arm in that case, or the callback would find that its deadline
      // has not passed and never run again.
      const arm = (): void => {
        timer = setTimeout(() => (now() < due ? arm() : wake()), Math.min(Math.max(0, due - now()), MAX_TIMER_MS));
      };
      arm();
      return () => clearTimeout(timer);
    },
  };
}
