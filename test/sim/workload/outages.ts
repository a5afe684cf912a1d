/** Outages of a database with a standby, which the cluster must handle without a user. */
import type { Random } from '../../../src/base/index.ts';
import { FENCING_DELAY_MS } from '../../../src/model/index.ts';
import { outagesPlan } from '../plan/named-plans.ts';
import type { Plan, ScenarioEvent, SizedPlan } from '../plan/plan.ts';
import { pick, randomBetween, randomStream, withProbability } from '../virtual/index.ts';
import { deploymentWith, slowToStop } from './data.ts';

/** Each outage follows a calm period, in which the standby gets a current copy again. */
export const QUIET_MS = 100_000;
export const OUTAGE_MS = 120_000;
const POOL_FAULTS = ['poolDead', 'poolReadOnly', 'poolErrors', 'poolFull'] as const;

const database = { hasStandby: true, failsOver: true, isOnWorkers: true };
const deployment = deploymentWith(database);
const deploymentAtStart: ScenarioEvent[] = [{ atMs: 500, stack: deployment }];
/** The databases write entries only in a scenario with a data action. */
const firstDataAction: ScenarioEvent = { atMs: 200, data: { kind: 'backup', host: '', slot: 1 } };

/** Returns a plan with only these events, which should begin at `QUIET_MS`. */
export function scriptedOutage(events: readonly ScenarioEvent[], setUp = deploymentAtStart): Plan {
  const workload = { ...outagesPlan.workload, hasOutages: false };
  const faultPhaseMs = QUIET_MS + 2 * OUTAGE_MS;
  return {
    ...outagesPlan,
    name: 'scripted-outage',
    faultPhaseMs,
    workload,
    events: [firstDataAction, ...setUp, ...events],
  };
}

/** The disk dies under a database that is slow to stop, so only the end of its lease stops it in time. */
export function deadDiskOfSlowDatabase(): Plan {
  return scriptedOutage(
    [{ atMs: QUIET_MS, fault: { kind: 'poolDead', node: 'primary', forMs: OUTAGE_MS } }],
    [{ atMs: 500, stack: deploymentWith({ ...database, params: slowToStop }) }],
  );
}

/** Deploys the database while the cluster has two managers, so that it gets its leases from the leader, and not from a label. */
export const deploymentBeforeThirdManager: ScenarioEvent[] = [
  { atMs: 300, request: { kind: 'role', node: 'manager3', to: 'worker' } },
  { atMs: 12_000, stack: deploymentWith({ ...database, isOnWorkers: false }) },
  { atMs: 25_000, request: { kind: 'role', node: 'manager3', to: 'manager' } },
];

/**
 * Cuts a node off, and restarts its daemon again and again. Each restart is short, because a daemon that stays away
 * during a partition enforces no lease.
 */
export function restartsDuringPartition(atMs: number, node: string, random?: Random): ScenarioEvent[] {
  const events: ScenarioEvent[] = [{ atMs, fault: { kind: 'partition', node, forMs: OUTAGE_MS } }];
  const nextDelayMs = () => (random === undefined ? 9_000 : randomBetween(random, [7_000, 15_000]));
  // The restarts end before a failover can change which node is the primary.
  for (let delayMs = nextDelayMs(); delayMs < FENCING_DELAY_MS; delayMs += nextDelayMs()) {
    const kind = random !== undefined && withProbability(random, 0.5) ? 'restart' : 'crash';
    events.push({ atMs: atMs + delayMs, fault: { kind, node, forMs: 2_000 } });
  }
  return events;
}

/**
 * Cuts the primary off, and keeps its daemon away from before the end of its lease until 7 seconds after it. The kill then
 * uses almost all the time that the fencing delay allows for it.
 */
export function lateKillDuringPartition(): Plan {
  return scriptedOutage([
    { atMs: QUIET_MS, fault: { kind: 'partition', node: 'primary', forMs: OUTAGE_MS } },
    { atMs: QUIET_MS + 15_000, fault: { kind: 'crash', node: 'primary', forMs: 12_000 } },
  ]);
}

/** Generates the deployment of the database, and one outage after another. */
export function generateOutages({ workload, faultPhaseMs }: SizedPlan, seed: number): ScenarioEvent[] {
  if (!workload.hasOutages) return [];
  const random = randomStream(seed, 'outages');
  const events = [
    firstDataAction,
    ...(withProbability(random, 0.4) ? deploymentBeforeThirdManager : deploymentAtStart),
  ];
  for (let atMs = QUIET_MS; atMs + OUTAGE_MS <= faultPhaseMs; atMs += QUIET_MS + OUTAGE_MS)
    events.push(...drawOutage(atMs, random));
  return events;
}

function drawOutage(atMs: number, random: Random): ScenarioEvent[] {
  const roll = random.below(100);
  if (roll < 20) return restartsDuringPartition(atMs, 'primary', random);

  // Some faults end in the middle of the cluster's reaction.
  const forMs = withProbability(random, 0.7) ? OUTAGE_MS : randomBetween(random, [5_000, 60_000]);
  const drawPoolFault = () => pick(random, POOL_FAULTS) ?? 'poolDead';
  const ofPrimary = roll < 65 ? drawPoolFault() : (pick(random, ['powerLoss', 'partition'] as const) ?? 'powerLoss');
  const outage: ScenarioEvent = { atMs, fault: { kind: ofPrimary, node: 'primary', forMs } };
  if (withProbability(random, 0.6)) return [outage];

  // The standby's pool breaks first, so the promise must be withdrawn in time, or another node must take its place.
  const earlierMs = randomBetween(random, [1_000, 70_000]);
  const ofStandby = { kind: drawPoolFault(), node: 'standby', forMs: earlierMs + OUTAGE_MS };
  return [{ atMs: atMs - earlierMs, fault: ofStandby }, outage];
}
