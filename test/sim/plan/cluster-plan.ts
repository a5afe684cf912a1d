import { defaultPlan } from './default-plan.ts';
import type { FaultFamily, Plan } from './plan.ts';

/**
 * Returns the default plan for a cluster with several managers, extended with faults that only affect such clusters.
 */
export function clusterPlan(managers: number): Plan {
  return {
    ...defaultPlan,
    name: `${managers} managers`,
    cluster: { ...defaultPlan.cluster, managers, workers: [1, 3] },
    workload: { ...defaultPlan.workload, membershipEveryMs: 40_000 },
    faults: [
      // A full disk lasts longer here, so that the other managers make enough progress to trigger snapshots and a
      // leadership transfer.
      ...defaultPlan.faults.map(
        (family): FaultFamily => (family.kind === 'diskFull' ? { ...family, forMs: [500, 40_000] } : family),
      ),
      { kind: 'crash', everyMs: 90_000, on: 'leader', forMs: [100, 20_000] },
      { kind: 'pause', everyMs: 90_000, on: 'leader', forMs: [1_000, 20_000] },
      { kind: 'busy', everyMs: 60_000, on: 'leader', forMs: [500, 12_000] },
      { kind: 'crash', everyMs: 200_000, on: 'quorum', forMs: [3_000, 30_000] },
      { kind: 'partition', everyMs: 60_000, on: 'managers', forMs: [500, 20_000] },
      { kind: 'managerPartition', everyMs: 40_000, on: 'managers', forMs: [500, 30_000] },
      { kind: 'loss', everyMs: 90_000, on: 'managers', forMs: [2_000, 15_000], fraction: 0.05 },
      { kind: 'delay', everyMs: 90_000, on: 'managers', forMs: [2_000, 15_000], byMs: [20, 1_000] },
      { kind: 'duplicate', everyMs: 90_000, on: 'managers', forMs: [2_000, 20_000], fraction: 0.3 },
      { kind: 'upgrade', everyMs: 15_000, on: 'any', forMs: [500, 3_000] },
    ],
  };
}
