import type { Bug } from './bug.ts';

/** Bugs of the clock that a daemon goes by. */
export const clockBugs: readonly Bug[] = [
  {
    name: 'early-alarms',
    about: 'an alarm rings a millisecond before its time, and when it is set for the rest at once again',
    seams: () => ({
      clock: (clock) => ({
        now: () => clock.now(),
        after: (delayMs, wake) => clock.after(Math.max(0, delayMs - 1), wake),
      }),
    }),
  },
];
