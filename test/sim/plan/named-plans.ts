import { clusterPlan } from './cluster-plan.ts';
import { defaultPlan } from './default-plan.ts';
import type { Fault } from './fault.ts';
import { unmixed } from './mix.ts';
import type { Plan, ScenarioEvent } from './plan.ts';
import type { Wish } from './request.ts';

/** Three managers and their clients, whom nothing befalls but what a plan names. */
const quiet: Plan = {
  ...unmixed(clusterPlan(3)),
  turmoilMs: 60_000,
  workload: { everyMs: 2_000, services: 5 },
  faults: [],
};
const withWorkers = (workers: number) => ({ ...quiet.cluster, workers });
const at = (seconds: number, fault: Fault): ScenarioEvent => ({ atMs: seconds * 1_000, fault });

/** What is lost with a backup is more where workers have trouble meanwhile. */
const ofWorkers = defaultPlan.faults.flatMap((family) =>
  family.on === 'managers' ? [] : { ...family, on: 'workers' as const },
);

const job: Wish = {
  ...{
    mode: 'replicated-job',
    image: 'batch:1',
    replicas: 2_000,
    concurrent: 200,
    constraint: 'node.hostname == worker1',
  },
  ...{ order: 'stop-first', parallelism: 1, updateDelayMs: 0, monitorMs: 0, failureAction: 'pause' },
  ...{ condition: 'on-failure', restartDelayMs: 500, maxAttempts: 0, graceMs: 0, milliCpus: 0 },
};

/** What people have met in Swarm, for `npm run sim -- --plan NAME`. Each seed plays it with other clients, and in another order. */
export const namedPlans: readonly Plan[] = [
  { ...unmixed(defaultPlan), name: 'storm' },
  { ...unmixed(clusterPlan(3)), name: 'storm-of-managers' },
  {
    ...quiet,
    name: 'join-storm',
    cluster: { ...withWorkers(2_000), joinWithinMs: 20_000, heartbeatMs: 5_000, snapshotEntries: 10_000 },
    turmoilMs: 20_000,
    workload: { everyMs: 5_000, services: 0 },
    events: [at(10, { kind: 'crash', node: 'leader', forMs: 5_000 })],
  },
  {
    ...quiet,
    name: 'dead-manager',
    turmoilMs: 120_000,
    events: [
      at(5, { kind: 'powerLoss', node: 'manager1', forMs: 115_000 }),
      // Each of the other two is the majority's last.
      at(40, { kind: 'restart', node: 'manager2', forMs: 2_000 }),
      at(80, { kind: 'crash', node: 'manager3', forMs: 2_000 }),
    ],
  },
  {
    ...quiet,
    name: 'lost-majority',
    faults: ofWorkers,
    events: [
      // The one that survives lacks what was acknowledged last.
      at(20, { kind: 'partition', node: 'manager3', forMs: 8_000 }),
      at(27, { kind: 'survive', node: 'manager3', forMs: 15_000 }),
    ],
  },
  {
    ...quiet,
    name: 'restored-backup',
    faults: ofWorkers,
    events: [at(10, { kind: 'backup', node: 'leader' }), at(40, { kind: 'restore', node: 'manager2', forMs: 10_000 })],
  },
  {
    ...quiet,
    name: 'ghost-nodes',
    cluster: withWorkers(3),
    events: [
      at(10, { kind: 'partition', node: 'worker1', forMs: 30_000 }),
      at(10, { kind: 'pause', node: 'worker2', forMs: 30_000 }),
      ...['worker1', 'worker2'].map((node) => ({
        atMs: 12_000,
        request: { kind: 'removeNode', node, thenAs: 'worker' } as const,
      })),
    ],
  },
  {
    ...quiet,
    name: 'retained-tasks',
    cluster: { ...withWorkers(1), snapshotEntries: 10_000 },
    turmoilMs: 100_000,
    workload: { everyMs: 5_000, services: 0 },
    events: [
      { atMs: 0, request: { kind: 'create', service: 'many', wish: job } },
      at(80, { kind: 'crash', node: 'worker1', forMs: 500 }),
      at(90, { kind: 'cut', node: 'worker1' }),
    ],
  },
  {
    ...quiet,
    name: 'two-leaders',
    events: [
      at(5, { kind: 'pause', node: 'leader', forMs: 1_000 }),
      at(15, { kind: 'pause', node: 'leader', forMs: 5_000 }),
      at(30, { kind: 'pause', node: 'leader', forMs: 20_000 }),
    ],
  },
  {
    ...quiet,
    name: 'lost-rack',
    cluster: withWorkers(5),
    events: [at(10, { kind: 'powerLoss', node: 'manager1,worker1,worker2,worker3', forMs: 45_000 })],
  },
];
