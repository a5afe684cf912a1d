import type { Plan } from './plan.ts';

const repeat = <T>(count: number, value: T): T[] => Array<T>(count).fill(value);

/**
 * The plan that `npm run sim` uses by default: three to five hosts, ten to thirty tasks, and a wide range of faults.
 */
export const defaultPlan: Plan = {
  version: 1,
  name: 'default',
  cluster: { managers: 1, workers: [2, 4], heartbeatMs: 1_000, snapshotEntries: 120, historyLimit: 3 },
  faultPhaseMs: 300_000,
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
    { kind: 'disconnect', everyMs: 100_000, on: 'any' },
    { kind: 'loss', everyMs: 90_000, on: 'workers', forMs: [2_000, 15_000], fraction: 0.05 },
    { kind: 'delay', everyMs: 90_000, on: 'workers', forMs: [2_000, 15_000], byMs: [20, 2_500] },
    { kind: 'duplicate', everyMs: 90_000, on: 'workers', forMs: [2_000, 20_000], fraction: 0.3 },
    {
      kind: 'engineFails',
      everyMs: 20_000,
      on: 'any',
      count: [1, 4],
      operations: ['pull', 'create', 'start', 'stop', 'remove', 'inspect', 'list'],
    },
    { kind: 'engineDown', everyMs: 100_000, on: 'any', forMs: [500, 15_000] },
    { kind: 'engineHangs', everyMs: 120_000, on: 'any', forMs: [500, 40_000] },
    { kind: 'unhealthy', everyMs: 40_000, on: 'any', fraction: 0.5 },
    { kind: 'engineDropsEvents', everyMs: 100_000, on: 'any', forMs: [2_000, 20_000] },
    { kind: 'registryDown', everyMs: 100_000, on: 'any', forMs: [2_000, 20_000] },
    { kind: 'registryHangs', everyMs: 150_000, on: 'any', forMs: [2_000, 20_000] },
    { kind: 'clockJump', everyMs: 100_000, on: 'any', byMs: [-60_000, 60_000] },
    { kind: 'diskSlow', everyMs: 100_000, on: 'managers', forMs: [2_000, 10_000], byMs: [20, 800] },
    { kind: 'diskFull', everyMs: 150_000, on: 'managers', forMs: [500, 8_000] },
    { kind: 'diskFails', everyMs: 250_000, on: 'managers' },
    // Some hangs last long enough for clients to get an `outcome-unknown` error.
    { kind: 'diskHangs', everyMs: 250_000, on: 'managers', forMs: [1_000, 40_000] },
    { kind: 'busy', everyMs: 120_000, on: 'managers', forMs: [200, 8_000] },
    { kind: 'reduceResources', everyMs: 120_000, on: 'workers', forMs: [10_000, 60_000], fraction: 0.2 },
    // Simulates a failed network switch, which disconnects all workers at the same time.
    { kind: 'partition', everyMs: 300_000, on: 'allWorkers', forMs: [1_000, 25_000] },
    { kind: 'renew', everyMs: 120_000, on: 'any', count: [1, 6] },
    { kind: 'startsHang', everyMs: 200_000, on: 'any', forMs: [30_000, 120_000] },
  ],
  mixes: [
    // All faults together.
    { faultRate: 1, requestRate: 1 },
    // Frequent requests and few fault kinds.
    { families: 3, faultRate: 1, requestRate: 1 },
    // A few frequent fault kinds, so that they often overlap.
    ...repeat(3, { families: 3, faultRate: 4, requestRate: 0.2 }),
    // Long fault-free periods, during which the invariants enforce their deadlines.
    ...repeat(5, { families: 8, faultRate: 1, requestRate: 0.2 }),
  ],
  events: [],
};
