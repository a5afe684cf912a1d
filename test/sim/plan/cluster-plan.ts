import { defaultPlan } from './default-plan.ts';
import type { FaultFamily, Plan } from './plan.ts';

/** The default plan for several managers: with its trouble, and what only they can have with each other. */
export function clusterPlan(managers: number): Plan {
  return {
    ...defaultPlan,
    name: `${managers} managers`,
    cluster: { ...defaultPlan.cluster, managers, workers: [1, 3] },
    workload: { ...defaultPlan.workload, membersEveryMs: 40_000 },
    faults: [
      // The others go on meanwhile, so that snapshots become due and the lead is handed over.
      ...defaultPlan.faults.map(
        (one): FaultFamily => (one.kind === 'diskFull' ? { ...one, forMs: [500, 40_000] } : one),
      ),
      { kind: 'crash', everyMs: 90_000, on: 'leader', forMs: [100, 20_000] },
      { kind: 'pause', everyMs: 90_000, on: 'leader', forMs: [1_000, 20_000] },
      { kind: 'busy', everyMs: 60_000, on: 'leader', forMs: [500, 12_000] },
      { kind: 'crash', everyMs: 200_000, on: 'majority', forMs: [3_000, 30_000] },
      { kind: 'partition', everyMs: 60_000, on: 'managers', forMs: [500, 20_000] },
      { kind: 'unheard', everyMs: 40_000, on: 'managers', forMs: [500, 30_000] },
      { kind: 'loss', everyMs: 90_000, on: 'managers', forMs: [2_000, 15_000], share: 0.05 },
      { kind: 'late', everyMs: 90_000, on: 'managers', forMs: [2_000, 15_000], byMs: [20, 1_000] },
      { kind: 'double', everyMs: 90_000, on: 'managers', forMs: [2_000, 20_000], share: 0.3 },
      { kind: 'upgrade', everyMs: 15_000, on: 'any', forMs: [500, 3_000] },
    ],
  };
}
