import { type Difference, newerApiReason, versionHeader } from './difference.ts';

const group = 'two-nodes';

/** Differences in the `two-nodes` group. */
export const twoNodesDifferences: readonly Difference[] = [
  {
    group,
    calls: ['two managers: leave without force'],
    expectedMismatches: [
      /^message: .* got ".*To leave safely, run `ruche node update --role worker` for this node first\./,
    ],
    reason: 'improvement: a manager that has a quorum does not suggest --force-new-cluster',
  },
  {
    group,
    calls: ['node inspect: ambiguous hostname'],
    expectedMismatches: [/^message: .* got "node \S+ is ambiguous \(2 matches found\): use one of these IDs: /],
    reason: "improvement: Docker's message is followed by the IDs of the matching nodes",
  },
  {
    group,
    calls: ['worker: ping'],
    expectedMismatches: [
      versionHeader,
      /^header builder-version: expected undefined got [12]$/,
      'header swarm: expected undefined got active/worker',
    ],
    reason: `${newerApiReason}; the Swarm and Builder-Version headers match newer engines`,
  },
];
