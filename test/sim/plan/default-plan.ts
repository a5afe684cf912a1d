import type { Plan } from './plan.ts';

const times = <T>(count: number, one: T): T[] => Array<T>(count).fill(one);

/** What `npm run sim` does without a plan: three to five machines, ten to thirty tasks, and all kinds of trouble. */
export const defaultPlan: Plan = {
  version: 1,
  name: 'default',
  cluster: { managers: 1, workers: [2, 4], heartbeatMs: 1_000, snapshotEntries: 120, historyLimit: 3 },
  turmoilMs: 300_000,
  settleMs: 240_000,
  workload: { everyMs: 5_000, services: [4, 8] },
  faults: [
    { kind: 'crash', everyMs: 45_000, on: 'any', forMs: [100, 8_000] },
    { kind: 'restart', everyMs: 90_000, on: 'any', forMs: [100, 3_000] },
    { kind: 'crash', everyMs: 120_000, on: 'managers', forMs: [100, 8_000] },
    { kind: 'powerLoss', everyMs: 80_000, on: 'any', forMs: [2_000, 30_000] },
    { kind: 'powerLoss', everyMs: 120_000, on: 'managers', forMs: [1_000, 10_000] },
    {
      kind: 'powerLossInSync',
      everyMs: 25_000,
      on: 'managers',
      forMs: [500, 4_000],
      points: ['batch', 'segment', 'segment-name', 'snapshot', 'snapshot-name', 'snapshot-name'],
    },
    { kind: 'pause', everyMs: 90_000, on: 'any', forMs: [200, 12_000] },
    { kind: 'slow', everyMs: 120_000, on: 'any', forMs: [5_000, 20_000], byMs: [5, 300] },
    { kind: 'partition', everyMs: 70_000, on: 'workers', forMs: [500, 25_000] },
    { kind: 'cut', everyMs: 100_000, on: 'any' },
    { kind: 'loss', everyMs: 90_000, on: 'workers', forMs: [2_000, 15_000], share: 0.05 },
    { kind: 'late', everyMs: 90_000, on: 'workers', forMs: [2_000, 15_000], byMs: [20, 2_500] },
    { kind: 'double', everyMs: 90_000, on: 'workers', forMs: [2_000, 20_000], share: 0.3 },
    {
      kind: 'engineFails',
      everyMs: 20_000,
      on: 'any',
      count: [1, 4],
      operations: ['pull', 'create', 'start', 'stop', 'remove', 'inspect', 'list'],
    },
    { kind: 'engineDown', everyMs: 100_000, on: 'any', forMs: [500, 15_000] },
    { kind: 'engineHangs', everyMs: 120_000, on: 'any', forMs: [500, 40_000] },
    { kind: 'unhealthy', everyMs: 40_000, on: 'any', share: 0.5 },
    { kind: 'engineMute', everyMs: 100_000, on: 'any', forMs: [2_000, 20_000] },
    { kind: 'registryDown', everyMs: 100_000, on: 'any', forMs: [2_000, 20_000] },
    { kind: 'registryHangs', everyMs: 150_000, on: 'any', forMs: [2_000, 20_000] },
    { kind: 'clockJump', everyMs: 100_000, on: 'any', byMs: [-60_000, 60_000] },
    { kind: 'diskSlow', everyMs: 100_000, on: 'managers', forMs: [2_000, 10_000], byMs: [20, 800] },
    { kind: 'diskFull', everyMs: 150_000, on: 'managers', forMs: [500, 8_000] },
    { kind: 'diskFails', everyMs: 250_000, on: 'managers' },
    // Long enough, now and then, for clients to be told that nobody knows what became of their change.
    { kind: 'diskHangs', everyMs: 250_000, on: 'managers', forMs: [1_000, 40_000] },
    { kind: 'busy', everyMs: 120_000, on: 'managers', forMs: [200, 8_000] },
    { kind: 'shrink', everyMs: 120_000, on: 'workers', forMs: [10_000, 60_000], share: 0.2 },
    // A switch that fails: they are all lost at once.
    { kind: 'partition', everyMs: 300_000, on: 'allWorkers', forMs: [1_000, 25_000] },
  ],
  mixes: [
    // Everything at once.
    { faultRate: 1, requestRate: 1 },
    // Busy clients, and little else.
    { families: 3, faultRate: 1, requestRate: 1 },
    // A few kinds that meet each other again and again.
    ...times(3, { families: 3, faultRate: 4, requestRate: 0.2 }),
    // Calm between faults, in which deadlines count.
    ...times(5, { families: 8, faultRate: 1, requestRate: 0.2 }),
  ],
  events: [],
};
