import { type Difference, newerApiReason, versionHeader } from './difference.ts';

const group = 'two-nodes';

/** Differences in the `two-nodes` group. */
export const twoNodesDifferences: readonly Difference[] = [
  {
    group,
    calls: ['worker: ping'],
    expectedMismatches: [
      versionHeader,
      'header builder-version: expected undefined got 2',
      'header swarm: expected undefined got active/worker',
    ],
    reason: `${newerApiReason}; the Swarm and Builder-Version headers match newer engines`,
  },
];
