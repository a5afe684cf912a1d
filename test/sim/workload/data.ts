import type { Random } from '../../../src/base/index.ts';
import { isLeftBehind } from '../../../src/control/index.ts';
import type { ScenarioEvent, SizedPlan } from '../plan/plan.ts';
import type { DataAction, ServiceParams, StackAction, StackMember } from '../plan/request.ts';
import { pick, randomStream, withProbability } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import { imageReference } from '../world/images.ts';
import type { World } from '../world/world.ts';

export const DATA_STACK = 'bank';
/** Each slot of the database has a volume with this prefix. */
export const LEDGER = `${DATA_STACK}_ledger`;
/** The name that a deployment gives to the anonymous volume of the service `ledger`. */
export const ANONYMOUS_LEDGER = `${LEDGER}.data`;
/** The service that shares the first volume with the database. */
export const SHARER = 'audit';
/** The service whose file has `order: start-first`, so that two of its tasks may write to its volume during a release. */
export const OVERLAPPER = 'wiki';

const DATA_ACTIONS = ['move', 'move', 'backup', 'backup', 'restore', 'load', 'import', 'prune', 'delete'] as const;
const POOL_ACTIONS = ['snapshot', 'snapshot', 'rewind', 'rewind', 'rewind', 'fill', 'fill', 'move'] as const;
/** Most attempts are rejected, because the primary runs or the node is not its standby. */
const PROMOTION_INTERVAL_MS = 15_000;
const RESET_INTERVAL_MS = 20_000;
/** A deleted volume is noticed by the next check of its node. */
const RESET_AFTER_FAULTS_MS = 200_000;

const params: ServiceParams = {
  mode: 'replicated',
  image: imageReference('steady', 0),
  replicas: 1,
  order: 'stop-first',
  parallelism: 1,
  updateDelayMs: 0,
  monitorMs: 1_000,
  failureAction: 'pause',
  condition: 'any',
  restartDelayMs: 1_000,
  maxAttempts: 0,
  graceMs: 5_000,
  milliCpus: 0,
  volume: 'require',
};

export { params as databaseParams };

const deployment = {
  kind: 'deploy',
  stack: DATA_STACK,
  services: [{ key: 'db', params, volume: `${LEDGER}1` }],
} satisfies StackAction;

/** Returns the host that is now the `primary` or the `standby` of the database's first volume. Any other role has none. */
export function findDataHost(world: World, role: string): Host | undefined {
  const record = [...(world.view()?.find('volumeRecord', 'volume', `${LEDGER}1`) ?? [])].find(
    (each) => !isLeftBehind(each),
  );
  const nodeId = { primary: record?.NodeID, standby: record?.Standby?.NodeID }[role];
  return [...world.hosts.values()].find((host) => host.nodeId === nodeId);
}

/** A backup of a volume that was deleted since the last check of its node. Random sequences rarely get there. */
export const backupAfterDeletion: ScenarioEvent[] = [
  { atMs: 500, stack: deployment },
  // The first action sets the repository.
  { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
  { atMs: 20_000, stack: { kind: 'remove', stack: DATA_STACK } },
  { atMs: 30_000, data: { kind: 'delete', host: '', slot: 1 } },
  { atMs: 31_000, stack: deployment },
  { atMs: 35_000, data: { kind: 'backup', host: '', slot: 1 } },
];

/** Deploys after 20 seconds, and again later in case a fault has made the request fail. The fault begins `faultAfterMs` after the first request. */
function deploymentUnderFault(
  services: StackMember[],
  fault: ScenarioEvent['fault'],
  faultAfterMs: number,
): ScenarioEvent[] {
  const stack = { ...deployment, services, needsAllNodes: true };
  const faults = fault === undefined ? [] : [{ atMs: 20_000 + faultAfterMs, fault }];
  return [{ atMs: 20_000, stack }, ...faults, { atMs: 45_000, stack }];
}

/** A host has the database's volume from before the cluster, and the first deployment must find it. */
export function deploymentOverExistingVolume(fault?: ScenarioEvent['fault'], faultAfterMs = 0): ScenarioEvent[] {
  return [
    { atMs: 1_000, data: { kind: 'populate', host: 'worker1', slot: 1 } },
    ...deploymentUnderFault(deployment.services, fault, faultAfterMs),
  ];
}

/** A database of `docker stack deploy` has its data in an anonymous volume, and a release must pass that on to the next task. */
export function deploymentOverAnonymousVolume(fault?: ScenarioEvent['fault'], faultAfterMs = 0): ScenarioEvent[] {
  const { volume: _affinity, ...withoutAffinity } = params;
  const first = { key: 'ledger', params: withoutAffinity, hasAnonymousVolume: true, isOnWorkers: true };
  const release = { ...first, params: { ...params, image: imageReference('steady', 1) } };
  return [
    { atMs: 500, stack: { ...deployment, services: [first], ignoresVolumes: true } },
    // The databases write entries only in a scenario with a data action.
    { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
    ...deploymentUnderFault([release], fault, faultAfterMs),
  ];
}

/** The node of a database is lost and replaced from its backup, and the leader crashes `crashAfterMs` later. */
export function recoveryOfLostNode(crashAfterMs: number): ScenarioEvent[] {
  return [
    { atMs: 500, stack: deployment },
    { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 15_000, data: { kind: 'move', host: 'worker1', slot: 1 } },
    { atMs: 40_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 50_000, fault: { kind: 'powerLoss', node: 'worker1', forMs: 60_000 } },
    { atMs: 90_000, command: 'node replace worker1' },
    { atMs: 90_000 + crashAfterMs, fault: { kind: 'crash', node: 'leader', forMs: 2_000 } },
  ];
}

/** A database on `worker1` is backed up. Then an operation starts, and a fault follows `faultAfterMs` later. */
export function operationUnderFault(
  kind: DataAction['kind'],
  fault: NonNullable<ScenarioEvent['fault']>,
  faultAfterMs: number,
): ScenarioEvent[] {
  return [
    { atMs: 500, stack: deployment },
    { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 10_000, data: { kind: 'move', host: 'worker1', slot: 1 } },
    { atMs: 30_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 40_000, data: { kind, host: kind === 'move' ? 'worker2' : 'worker1', slot: 1 } },
    { atMs: 40_000 + faultAfterMs, fault },
  ];
}

/** A database on `worker1` gets snapshots. Then an operation starts, and a fault follows `faultAfterMs` later. */
export function poolOperationUnderFault(
  kind: 'convert' | 'move' | 'rewind',
  fault: NonNullable<ScenarioEvent['fault']>,
  faultAfterMs: number,
): ScenarioEvent[] {
  const services = deployment.services.map((member) => ({ ...member, hasSnapshots: true }));
  const withoutSnapshots = deploymentWith({ hasSnapshots: false });
  const operation = kind === 'convert' ? { stack: withoutSnapshots } : { data: { kind, host: 'worker2', slot: 1 } };
  return [
    { atMs: 500, stack: deployment },
    { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 10_000, data: { kind: 'move', host: 'worker1', slot: 1 } },
    { atMs: 25_000, stack: { ...deployment, services } },
    { atMs: 50_000, data: { kind: 'snapshot', host: '', slot: 1 } },
    { atMs: 55_000, ...operation },
    { atMs: 55_000 + faultAfterMs, fault },
  ];
}

/** A database that ignores the request to stop, and has a grace period of three minutes. */
export const slowToStop: ServiceParams = { ...params, image: imageReference('stubborn', 0), graceMs: 180_000 };

export function deploymentWith(options: Partial<StackMember>): StackAction {
  return { ...deployment, services: deployment.services.map((member) => ({ ...member, ...options })) };
}

/** A release of the service that starts first. Its tasks need up to 5 seconds to become healthy, and some never do. */
export function overlappingRelease(image: string): StackMember {
  const release = { ...params, image, order: 'start-first', health: 'cmd', monitorMs: 5_000 } as const;
  return { key: OVERLAPPER, params: release, volume: `${LEDGER}1`, hasStandby: true, failsOver: true };
}

/** Adds a scheduled job that mounts the volume of the database. One of its runs is nearly always active. */
export function deploymentWithJob(options: Partial<StackMember>, kind: 'short' | 'long'): StackAction {
  const job = { ...params, mode: 'replicated-job', image: imageReference(kind, 0), schedule: 'skip' } as const;
  const members = [...deployment.services, { key: SHARER, params: job, volume: `${LEDGER}1` }];
  return { ...deployment, services: members.map((member) => ({ ...member, ...options })) };
}

/** A database with a standby is moved to each worker and goes back in time. Later, its label is removed. */
export function lifeOfStandby(fault?: ScenarioEvent['fault']): ScenarioEvent[] {
  return [
    { atMs: 500, stack: deploymentWith({ hasStandby: true }) },
    { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 40_000, data: { kind: 'move', host: 'worker1', slot: 1 } },
    { atMs: 80_000, data: { kind: 'move', host: 'worker2', slot: 1 } },
    ...(fault === undefined ? [] : [{ atMs: 105_000, fault }]),
    { atMs: 130_000, data: { kind: 'rewind', host: '', slot: 1 } },
    { atMs: 170_000, stack: deploymentWith({ hasSnapshots: true }) },
  ];
}

/** A release of a database with snapshots crashes, and the user later undoes it with its data. A fault follows each by `faultAfterMs`. */
export function failedRelease(fault: NonNullable<ScenarioEvent['fault']>, faultAfterMs: number): ScenarioEvent[] {
  const release = (image: string): StackAction => ({
    ...deployment,
    services: [
      {
        key: 'db',
        params: { ...params, image, health: 'cmd', monitorMs: 5_000 },
        volume: `${LEDGER}1`,
        hasSnapshots: true,
      },
    ],
  });
  return [
    { atMs: 500, stack: release(params.image) },
    // The databases write entries only in a scenario with a data action.
    { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 30_000, stack: release(imageReference('doomed', 0)) },
    { atMs: 30_000 + faultAfterMs, fault },
    ...['worker1', 'worker2'].map((host) => ({ atMs: 30_000, data: { kind: 'fill', host, slot: 0 } }) as const),
    { atMs: 90_000, stack: { kind: 'rollback', stack: DATA_STACK, withData: true } },
    { atMs: 90_000 + faultAfterMs / 2, fault },
  ];
}

/** A release of a database with snapshots crashes after it was ready, and nobody resolves that failure. */
export const unresolvedFailure: ScenarioEvent[] = [params.image, imageReference('doomed', 0)].map((image, at) => {
  const release = { params: { ...params, image, monitorMs: 5_000 }, hasSnapshots: true };
  const services = deployment.services.map((member) => ({ ...member, ...release }));
  return { atMs: 500 + at * 30_000, stack: { ...deployment, services } };
});

/** Generates renames, releases, scaling, rollbacks and removals of a database, and operations on its volumes. */
export function generateDataActions(
  { workload, faultPhaseMs }: SizedPlan,
  hosts: readonly string[],
  seed: number,
): ScenarioEvent[] {
  const { dataEveryMs, hasSnapshots = false } = workload;
  if (dataEveryMs === undefined) return [];
  const random = randomStream(seed, 'data');
  const events: ScenarioEvent[] = [];
  for (let atMs = 500; atMs < faultPhaseMs; atMs += 1 + random.below(2 * dataEveryMs)) {
    const roll = events.length === 0 ? 0 : random.below(100);
    if (roll < 35) {
      const members = drawMembers(workload, random);
      const services = members.map((each) =>
        workload.isContinuous ? { ...each, isContinuous: each.hasSnapshots === true } : each,
      );
      events.push({ atMs, stack: { kind: 'deploy', stack: DATA_STACK, services } });
    } else if (roll < 43 && hasSnapshots)
      events.push({ atMs, stack: { kind: 'rollback', stack: DATA_STACK, withData: true } });
    else if (roll < 47)
      events.push({
        atMs,
        stack: { kind: pick(random, ['rollback', 'cancel', 'remove'] as const) ?? 'remove', stack: DATA_STACK },
      });
    else {
      const kind = pick(random, hasSnapshots ? [...DATA_ACTIONS, ...POOL_ACTIONS] : DATA_ACTIONS) ?? 'move';
      events.push({
        atMs,
        data: { kind, host: pick(random, hosts) ?? '', slot: withProbability(random, 0.8) ? 1 : 2 },
      });
    }
  }
  if (workload.hasStandby) events.push(...drawPromotions(faultPhaseMs, hosts, random));
  for (let atMs = RESET_INTERVAL_MS; atMs < faultPhaseMs + RESET_AFTER_FAULTS_MS; atMs += RESET_INTERVAL_MS)
    events.push({ atMs, data: { kind: 'reset', host: '', slot: 0 } });
  return events;
}

function drawPromotions(durationMs: number, hosts: readonly string[], random: Random): ScenarioEvent[] {
  return Array.from({ length: Math.floor(durationMs / PROMOTION_INTERVAL_MS) }, (_, at) => ({
    atMs: (at + 1) * PROMOTION_INTERVAL_MS,
    command: `volume move ${LEDGER}1 ${pick(random, hosts)} --accept-data-loss`,
  }));
}

function drawMembers(
  { hasSnapshots, hasStandby, failsOver = false, startsFirst }: SizedPlan['workload'],
  random: Random,
): StackMember[] {
  if (startsFirst)
    return [overlappingRelease(imageReference(withProbability(random, 0.2) ? 'doomed' : 'steady', random.below(9)))];
  const members = hasSnapshots ? drawRelease(random) : drawServices(random);
  if (!hasStandby) return members;
  return members.map((member) =>
    member.hasSnapshots && withProbability(random, 0.9) ? { ...member, hasStandby: true, failsOver } : member,
  );
}

/** Most releases keep the shape with which the data can return by itself. The others rename, share, scale or convert it. */
function drawRelease(random: Random): StackMember[] {
  if (withProbability(random, 0.3))
    return drawServices(random).map((member) => ({ ...member, hasSnapshots: withProbability(random, 0.6) }));
  const image = imageReference(withProbability(random, 0.35) ? 'doomed' : 'steady', random.below(3));
  const release = { ...params, image, health: 'cmd', monitorMs: 5_000 } as const;
  return [{ key: 'db', params: release, volume: `${LEDGER}{{.Task.Slot}}`, hasSnapshots: true }];
}

function drawServices(random: Random): StackMember[] {
  const image = imageReference(withProbability(random, 0.15) ? 'missing' : 'steady', random.below(2));
  const database = {
    key: pick(random, ['db', 'postgres']) ?? 'db',
    params: { ...params, image, replicas: 1 + random.below(2) },
    volume: `${LEDGER}{{.Task.Slot}}`,
  };
  return withProbability(random, 0.4) ? [database, { key: SHARER, params, volume: `${LEDGER}1` }] : [database];
}
