import { streamOf } from '../virtual/index.ts';
import { type Seams, untouched } from '../world/seams.ts';
import type { Bug } from './bug.ts';
import { clockBugs } from './clock-bugs.ts';
import { clusterBugs } from './cluster-bugs.ts';
import { engineBugs } from './engine-bugs.ts';
import { jobBugs } from './job-bugs.ts';
import { logBugs } from './log-bugs.ts';
import { loopBugs } from './loop-bugs.ts';
import { messageBugs } from './message-bugs.ts';
import { networkBugs } from './network-bugs.ts';
import { placementBugs } from './placement-bugs.ts';
import { rolloutBugs } from './rollout-bugs.ts';

export type { Bug } from './bug.ts';
export { withOften } from './emphasis.ts';

/** Every bug that the self-test puts in, one at a time. A simulator that misses one proves nothing there. */
export const bugs: readonly Bug[] = [
  ...logBugs,
  ...messageBugs,
  ...loopBugs,
  ...jobBugs,
  ...placementBugs,
  ...rolloutBugs,
  ...networkBugs,
  ...engineBugs,
  ...clockBugs,
  ...clusterBugs,
];

/** The seams of a run of this seed that has the bug. */
export function seamsWith(bug: Bug, seed: number): Seams {
  return { ...untouched, ...bug.seams(streamOf(seed, `bug ${bug.name}`)) };
}
