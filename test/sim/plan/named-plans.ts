import { clusterPlan } from './cluster-plan.ts';
import { defaultPlan } from './default-plan.ts';
import type { Fault } from './fault.ts';
import { withoutMixes } from './mix.ts';
import type { Plan, ScenarioEvent } from './plan.ts';
import type { ServiceParams } from './request.ts';

/** Base plan with three managers and a client workload, but no faults. */
const basePlan: Plan = {
  ...withoutMixes(clusterPlan(3)),
  faultPhaseMs: 60_000,
  workload: { everyMs: 2_000, services: 5 },
  faults: [],
};
const withWorkers = (workers: number) => ({ ...basePlan.cluster, workers });
const faultAt = (seconds: number, fault: Fault): ScenarioEvent => ({ atMs: seconds * 1_000, fault });

/**
 * The default faults, restricted to workers. Concurrent worker faults increase the amount of state that a recovery
 * loses.
 */
const workerFaults = defaultPlan.faults.flatMap((family) =>
  family.on === 'managers' ? [] : { ...family, on: 'workers' as const },
);

const job: ServiceParams = {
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

const { constraint: _constraint, concurrent: _concurrent, ...jobSettings } = job;
const web: ServiceParams = { ...jobSettings, mode: 'replicated', image: 'steady:1', replicas: 8, condition: 'any' };

/** A worker sends heartbeats, but it starts no container for longer than the invariants let a task wait. */
export const brokenNodePlan: Plan = {
  ...basePlan,
  name: 'broken-node',
  cluster: { ...withWorkers(3), managers: 1 },
  faultPhaseMs: 120_000,
  workload: { everyMs: 5_000, services: 0 },
  events: [
    faultAt(1, { kind: 'startsHang', node: 'worker1', forMs: 115_000 }),
    { atMs: 10_000, request: { kind: 'create', service: 'web', defaultSpec: web } },
  ],
};

/** Only routine operations, so that `lifecycle-restarts-nothing` applies throughout the run. */
export const lifecyclePlan: Plan = {
  ...basePlan,
  name: 'lifecycle',
  cluster: { ...withWorkers(3), joinWithinMs: 20_000 },
  faultPhaseMs: 120_000,
  workload: { everyMs: 10_000, services: 4, membershipEveryMs: 6_000 },
  faults: [
    { kind: 'renew', everyMs: 10_000, on: 'any', count: [1, 8] },
    { kind: 'leave', everyMs: 30_000, on: 'any' },
  ],
  // Restarts that overlap are not routine, so these have fixed times.
  events: ['leader', 'worker1', 'manager2', 'worker2', 'manager3', 'leader'].map((node, index) =>
    faultAt(15 + 20 * index, { kind: 'restart', node, forMs: index % 2 === 0 ? 8_000 : 5_000 }),
  ),
};

/** Deploys, rolls back and removes stacks under the faults of a cluster with three managers. */
export const stackPlan: Plan = {
  ...clusterPlan(3),
  name: 'stacks',
  cluster: clusterPlan(3).cluster,
  faultPhaseMs: 180_000,
  workload: { everyMs: 20_000, services: [0, 2], membershipEveryMs: 60_000, stackEveryMs: 9_000 },
};

/** Services with an availability budget and a primary, under the faults of a cluster with three managers. */
export const budgetPlan: Plan = {
  ...clusterPlan(3),
  name: 'budget',
  cluster: clusterPlan(3).cluster,
  workload: { ...clusterPlan(3).workload, hasBudgets: true },
};

/** Updates that replace one task and then the others together, under the faults of a cluster with three managers. */
const oneThenAllPlan: Plan = {
  ...clusterPlan(3),
  name: 'one-then-all',
  workload: { ...clusterPlan(3).workload, hasOneThenAllUpdates: true },
};

/** Scheduled jobs and autoscaled services under the faults of a cluster with three managers. */
const automationPlan: Plan = {
  ...clusterPlan(3),
  name: 'automation',
  cluster: clusterPlan(3).cluster,
  workload: { ...clusterPlan(3).workload, hasAutomation: true },
};

/**
 * Exclusive services under the faults that their guarantee covers: any failure of the network or of a whole machine, steps of the
 * time of day, and nodes that lose resources or start nothing. Many partitions outlast a lease.
 */
export const singleWriterPlan: Plan = {
  ...basePlan,
  name: 'single-writer',
  cluster: withWorkers(2),
  faultPhaseMs: 300_000,
  workload: { everyMs: 10_000, services: 4, isExclusive: true },
  faults: [
    { kind: 'partition', everyMs: 60_000, on: 'any', forMs: [5_000, 70_000] },
    { kind: 'partition', everyMs: 150_000, on: 'leader', forMs: [5_000, 70_000] },
    { kind: 'managerPartition', everyMs: 80_000, on: 'managers', forMs: [500, 60_000] },
    { kind: 'powerLoss', everyMs: 150_000, on: 'any', forMs: [2_000, 60_000] },
    { kind: 'disconnect', everyMs: 60_000, on: 'any' },
    { kind: 'loss', everyMs: 90_000, on: 'any', forMs: [2_000, 15_000], fraction: 0.05 },
    { kind: 'delay', everyMs: 90_000, on: 'workers', forMs: [2_000, 30_000], byMs: [20, 2_500] },
    { kind: 'clockJump', everyMs: 60_000, on: 'any', byMs: [-60_000, 60_000] },
    { kind: 'reduceResources', everyMs: 120_000, on: 'workers', forMs: [10_000, 60_000], fraction: 0.2 },
    { kind: 'startsHang', everyMs: 200_000, on: 'any', forMs: [30_000, 120_000] },
  ],
};

/** The same faults, for services that are fenced by default. */
const networkWriterPlan: Plan = {
  ...singleWriterPlan,
  name: 'network-writer',
  workload: { everyMs: 10_000, services: 4, hasNetworkVolumes: true },
};

/** A database with required data is renamed, scaled, moved and restored, while nodes are drained and nodes and leaders fail. */
export const dataPlan: Plan = {
  ...basePlan,
  name: 'data',
  cluster: withWorkers(2),
  faultPhaseMs: 240_000,
  workload: { everyMs: 20_000, services: 1, dataEveryMs: 4_000 },
  faults: [
    { kind: 'partition', everyMs: 70_000, on: 'any', forMs: [2_000, 40_000] },
    { kind: 'crash', everyMs: 50_000, on: 'leader', forMs: [500, 5_000] },
    { kind: 'crash', everyMs: 50_000, on: 'any', forMs: [500, 20_000] },
    { kind: 'powerLoss', everyMs: 90_000, on: 'any', forMs: [2_000, 30_000] },
    { kind: 'delay', everyMs: 90_000, on: 'workers', forMs: [2_000, 30_000], byMs: [20, 2_500] },
  ],
};

/** The same with snapshots: conversions, local restores, rollbacks of data, expiry and full pools. */
export const snapshotsPlan: Plan = {
  ...dataPlan,
  name: 'snapshots',
  faultPhaseMs: 400_000,
  workload: { everyMs: 40_000, services: 1, dataEveryMs: 6_000, hasSnapshots: true },
};

/** The same with standbys. Its actions are rarer, so that copies get the time to become current. */
export const standbyPlan: Plan = {
  ...snapshotsPlan,
  name: 'standby',
  workload: { ...snapshotsPlan.workload, dataEveryMs: 12_000, hasStandby: true },
};

/**
 * The same with leases, and with outages that outlast them. No daemon crashes, because one that stays dead during a partition enforces
 * no lease. The plan `outages` has short restarts.
 */
export const failoverPlan: Plan = {
  ...standbyPlan,
  name: 'failover',
  faultPhaseMs: 600_000,
  workload: { ...standbyPlan.workload, dataEveryMs: 20_000, failsOver: true },
  faults: [
    { kind: 'partition', everyMs: 90_000, on: 'any', forMs: [20_000, 80_000] },
    { kind: 'powerLoss', everyMs: 90_000, on: 'workers', forMs: [20_000, 90_000] },
    { kind: 'powerLoss', everyMs: 150_000, on: 'leader', forMs: [2_000, 60_000] },
    { kind: 'shutdown', everyMs: 120_000, on: 'any', forMs: [5_000, 60_000] },
    { kind: 'poolReadOnly', everyMs: 150_000, on: 'any', forMs: [5_000, 90_000] },
    { kind: 'poolErrors', everyMs: 200_000, on: 'any', forMs: [5_000, 90_000] },
    { kind: 'delay', everyMs: 120_000, on: 'workers', forMs: [2_000, 30_000], byMs: [20, 2_500] },
  ],
};

function withContinuousBackups(plan: Plan, name: string): Plan {
  return { ...plan, name, workload: { ...plan.workload, dataEveryMs: 15_000, isContinuous: true } };
}

export const continuousPlan = withContinuousBackups(snapshotsPlan, 'continuous');
export const continuousFailoverPlan = withContinuousBackups(failoverPlan, 'continuous-failover');

/** The plan `failover` with a service that starts first, so that two tasks write to the volume during each release. */
const overlapPlan: Plan = {
  ...failoverPlan,
  name: 'overlap',
  workload: { ...failoverPlan.workload, dataEveryMs: 10_000, startsFirst: true },
};

/** A database with a standby has three outages, and its user panics in each. The workload brings its own faults. */
export const panicPlan: Plan = {
  ...basePlan,
  name: 'panic',
  cluster: withWorkers(3),
  faultPhaseMs: 660_000,
  workload: { everyMs: 1_000_000, services: 0, panics: true },
};

/** A database with a standby loses a node or a volume pool three times, and must fail over as promised. The workload brings its own faults. */
export const outagesPlan: Plan = {
  ...basePlan,
  name: 'outages',
  cluster: withWorkers(3),
  faultPhaseMs: 660_000,
  workload: { everyMs: 10_000_000, services: 0, hasOutages: true },
};

/** The default workload and faults, with affinity rules. */
const affinityPlan: Plan = {
  ...defaultPlan,
  name: 'affinity',
  cluster: defaultPlan.cluster,
  workload: { ...defaultPlan.workload, hasAffinity: true },
};

/**
 * Plans that reproduce incidents reported by Swarm users, for `npm run sim -- --plan NAME`. The seed varies the
 * requests and the event order.
 */
export const namedPlans: readonly Plan[] = [
  { ...withoutMixes(defaultPlan), name: 'all-faults' },
  { ...withoutMixes(clusterPlan(3)), name: 'all-faults-multi-manager' },
  lifecyclePlan,
  stackPlan,
  dataPlan,
  snapshotsPlan,
  standbyPlan,
  failoverPlan,
  continuousPlan,
  continuousFailoverPlan,
  panicPlan,
  outagesPlan,
  overlapPlan,
  affinityPlan,
  automationPlan,
  singleWriterPlan,
  networkWriterPlan,
  {
    ...clusterPlan(3),
    name: 'slow-heartbeats',
    // The period of workers changes whenever a node joins, leaves, fails or returns.
    cluster: { ...withWorkers(4), heartbeatMsPerNode: 700 },
  },
  {
    ...basePlan,
    name: 'join-storm',
    cluster: { ...withWorkers(2_000), joinWithinMs: 20_000, heartbeatMs: 5_000, snapshotEntries: 10_000 },
    faultPhaseMs: 20_000,
    workload: { everyMs: 5_000, services: 0 },
    events: [faultAt(10, { kind: 'crash', node: 'leader', forMs: 5_000 })],
  },
  {
    ...basePlan,
    name: 'dead-manager',
    faultPhaseMs: 120_000,
    events: [
      faultAt(5, { kind: 'powerLoss', node: 'manager1', forMs: 115_000 }),
      // With one manager dead, each of these faults loses quorum.
      faultAt(40, { kind: 'restart', node: 'manager2', forMs: 2_000 }),
      faultAt(80, { kind: 'crash', node: 'manager3', forMs: 2_000 }),
    ],
  },
  {
    ...basePlan,
    name: 'lost-quorum',
    faults: workerFaults,
    events: [
      // The partition makes the remaining manager miss the latest acknowledged writes.
      faultAt(20, { kind: 'partition', node: 'manager3', forMs: 8_000 }),
      faultAt(27, { kind: 'forceNewCluster', node: 'manager3', forMs: 15_000 }),
    ],
  },
  {
    ...basePlan,
    name: 'restored-backup',
    faults: workerFaults,
    events: [
      faultAt(10, { kind: 'backup', node: 'leader' }),
      faultAt(40, { kind: 'restore', node: 'manager2', forMs: 10_000 }),
    ],
  },
  {
    ...basePlan,
    name: 'removed-while-offline',
    cluster: withWorkers(3),
    events: [
      faultAt(10, { kind: 'partition', node: 'worker1', forMs: 30_000 }),
      faultAt(10, { kind: 'pause', node: 'worker2', forMs: 30_000 }),
      ...['worker1', 'worker2'].map((node) => ({
        atMs: 12_000,
        request: { kind: 'removeNode', node, rejoinAs: 'worker' } as const,
      })),
    ],
  },
  {
    ...basePlan,
    name: 'retained-tasks',
    cluster: { ...withWorkers(1), snapshotEntries: 10_000 },
    faultPhaseMs: 100_000,
    workload: { everyMs: 5_000, services: 0 },
    events: [
      { atMs: 0, request: { kind: 'create', service: 'many', defaultSpec: job } },
      faultAt(80, { kind: 'crash', node: 'worker1', forMs: 500 }),
      faultAt(90, { kind: 'disconnect', node: 'worker1' }),
    ],
  },
  {
    ...basePlan,
    name: 'two-leaders',
    events: [
      faultAt(5, { kind: 'pause', node: 'leader', forMs: 1_000 }),
      faultAt(15, { kind: 'pause', node: 'leader', forMs: 5_000 }),
      faultAt(30, { kind: 'pause', node: 'leader', forMs: 20_000 }),
    ],
  },
  {
    ...basePlan,
    name: 'lost-rack',
    cluster: withWorkers(5),
    events: [faultAt(10, { kind: 'powerLoss', node: 'manager1,worker1,worker2,worker3', forMs: 45_000 })],
  },
  brokenNodePlan,
  budgetPlan,
  oneThenAllPlan,
];
