import { type Difference, newVersions, versionHeader } from './difference.ts';

const group = 'two-nodes';

/** Differences of the group that plays a second node. */
export const twoNodesDifferences: readonly Difference[] = [
  {
    group,
    calls: ['worker: ping'],
    ours: [
      versionHeader,
      'header builder-version: expected undefined got 2',
      'header swarm: expected undefined got active/worker',
    ],
    reason: `${newVersions}; the headers Swarm and Builder-Version are those of newer engines`,
  },
];
