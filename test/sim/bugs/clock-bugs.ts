import type { Bug } from './bug.ts';

/** Bugs in a daemon's clock. */
export const clockBugs: readonly Bug[] = [
  {
    name: 'early-timers',
    description: 'timers fire a millisecond early, and fire again immediately when rescheduled for the remainder',
    seams: () => ({
      clock: (clock) => ({
        ...clock,
        after: (delayMs, wake) => clock.after(Math.max(0, delayMs - 1), wake),
      }),
    }),
  },
  {
    name: 'clock-read-once',
    description: 'the daemon reads the time of day when it starts, and never notices that the clock was set',
    seed: 18,
    seams: () => ({ clock: (clock) => ({ ...clock, wall: () => clock.now() }) }),
  },
];
