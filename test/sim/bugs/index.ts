import { randomStream } from '../virtual/index.ts';
import { defaultSeams, type Seams } from '../world/seams.ts';
import type { Bug } from './bug.ts';
import { clockBugs } from './clock-bugs.ts';
import { clusterBugs } from './cluster-bugs.ts';
import { dataBugs } from './data-bugs.ts';
import { engineBugs } from './engine-bugs.ts';
import { jobBugs } from './job-bugs.ts';
import { lifecycleBugs } from './lifecycle-bugs.ts';
import { logBugs } from './log-bugs.ts';
import { loopBugs } from './loop-bugs.ts';
import { messageBugs } from './message-bugs.ts';
import { networkBugs } from './network-bugs.ts';
import { placementBugs } from './placement-bugs.ts';
import { rolloutBugs } from './rollout-bugs.ts';
import { stackBugs } from './stack-bugs.ts';

export type { Bug } from './bug.ts';
export { emphasizeFaults } from './emphasis.ts';

/** All bugs that the self-test injects, one at a time. A bug that goes undetected shows a gap in the invariants. */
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
  ...lifecycleBugs,
  ...stackBugs,
  ...dataBugs,
];

/** Returns the seams that inject the bug into the run with the given seed. */
export function seamsWith(bug: Bug, seed: number): Seams {
  return { ...defaultSeams, ...bug.seams(randomStream(seed, `bug ${bug.name}`)) };
}
