import { clockOffsetMs } from '../../../src/model/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';

/** How long a leader may take to notice a clock step and record it. */
const CORRECTED_WITHIN = ms(5_000);

/** The permitted error in milliseconds, and the permitted error of the speed. They allow for the correction of drift. */
const TOLERANCE_MS = 1_500;
const SPEED_TOLERANCE = 0.03;

/** Checks the leader's store time against virtual time, and its timestamps against its host's wall clock. */
export const clockStepsAreHarmless: Invariant = {
  name: 'clock-steps-are-harmless',
  description: "store time runs at the speed of real time, and timestamps follow the leader's wall clock",
  observe: (world) => {
    let leaderSince: Micros = 0;
    let baseline: { readonly at: Micros; readonly storeTime: number } | undefined;
    const fail = (text: string) => world.fail('clock-steps-are-harmless', text);
    return {
      onLeaderServing: () => {
        leaderSince = world.timeline.now;
      },
      onTick: (view) => {
        const { now } = world.timeline;
        const leader = [...world.managers()].find(({ host }) => host === world.leader());
        const stableSince = Math.max(leaderSince, world.faultFreeSince());
        if (view === undefined || leader === undefined || now - stableSince < CORRECTED_WITHIN) return;
        const storeTime = leader.manager.storeNow();
        const errorMs = storeTime + clockOffsetMs(view) - leader.host.wall();
        if (Math.abs(errorMs) > TOLERANCE_MS) fail(`timestamps differ from the leader's clock by ${errorMs} ms`);
        if (baseline === undefined || baseline.at < stableSince) baseline = { at: now, storeTime };
        const [realMs, storeMs] = [(now - baseline.at) / 1000, storeTime - baseline.storeTime];
        if (Math.abs(storeMs - realMs) > TOLERANCE_MS + SPEED_TOLERANCE * realMs)
          fail(`store time advanced by ${storeMs} ms in ${realMs} ms`);
      },
    };
  },
};
