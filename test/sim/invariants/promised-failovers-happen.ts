import { predictWithStandbys } from '../../../src/api/index.ts';
import { Forecast } from '../../../src/control/index.ts';
import { POOL_TIMEOUT_MS, type StandbyResponse, type StandbyResponses } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { Fault } from '../plan/fault.ts';
import { type Micros, ms, randomStream } from '../virtual/index.ts';
import { isInUse } from '../world/cluster-data.ts';
import type { Host } from '../world/host.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

const name = 'promised-failovers-happen';

const OUTAGES: readonly Fault['kind'][] = ['powerLoss', 'partition', 'poolDead', 'poolReadOnly'];
/** It covers the detection, an election, the wait for the leases, and the start of the task. */
const DEADLINE_MS = 85_000;
/** The cluster needs this long to notice a fault, or its end. A promise cannot take a more recent one into account. */
const DETECTION_TIME = ms(POOL_TIMEOUT_MS + 10_000);
/** A user's action can still have effects this long afterward, as a release does. */
const ACTION_MS = 60_000;

interface FailoverPromise {
  readonly primary: Host;
  readonly standby: Host;
  readonly volumes: readonly string[];
  readonly outage: Fault['kind'];
  readonly dueAt: Micros;
}

/**
 * Runs the real prediction of `ruche what-if` just before a node fails, and then checks each failover that it has
 * promised. The promise is void if another node fails meanwhile, or if a user acts. A fault that began well before the
 * prediction is no excuse, because the prediction must know about it.
 */
export const promisedFailoversHappen: Invariant = {
  name,
  description: 'whenever what-if has promised a failover and only that node fails, the failover happens',
  observe: (world) => {
    let promises: FailoverPromise[] = [];
    let lastFaultAt = Number.NEGATIVE_INFINITY;
    return {
      onFault: (host, fault) => {
        const { now } = world.timeline;
        // A restart of a daemon that is cut off anyway does not excuse the cluster.
        const isRestart = fault.kind === 'crash' || fault.kind === 'restart';
        promises = promises.filter(({ primary, outage }) => isRestart && host === primary && outage === 'partition');
        const isLasting = OUTAGES.includes(fault.kind) && 'forMs' in fault && fault.forMs >= DEADLINE_MS;
        if (isLasting && now > lastFaultAt + DETECTION_TIME && isUndisturbed(world, host))
          promises.push(...predict(world, host, fault.kind));
        lastFaultAt = now;
      },
      onTick: () => {
        const kept = promises.filter(({ standby, volumes }) => volumes.every((volume) => isInUse(standby, volume)));
        for (const { outage } of kept) world.count(`branch promised failover after ${outage}`);
        promises = promises.filter((promise) => !kept.includes(promise));
        const broken = promises.find(({ dueAt }) => world.timeline.now > dueAt);
        if (broken !== undefined)
          world.fail(
            name,
            `${broken.volumes} has not failed over from ${broken.primary.name} after a ${broken.outage}`,
          );
      },
    };
  },
};

/** Reports whether no user acts around this time, and no fault but that of another node's pool is still active. */
function isUndisturbed(world: World, failing: Host): boolean {
  const { now } = world.timeline;
  const hasAction = world.scenario.events.some(
    ({ atMs, fault }) => fault === undefined && ms(atMs) > now - ms(ACTION_MS) && ms(atMs) < now + ms(DEADLINE_MS),
  );
  const isCalm = (host: Host) => {
    const { pool } = host.data;
    const hasPoolFault = !pool.isWritable || pool.isFull || pool.errorCount > 0;
    return now > host.faultFreeFrom + DETECTION_TIME || (hasPoolFault && host !== failing);
  };
  return !hasAction && [...world.hosts.values()].every(isCalm);
}

function predict(world: World, primary: Host, outage: Fault['kind']): FailoverPromise[] {
  const view = world.view();
  const now = [...world.managers()].find(({ host }) => host === world.leader())?.manager.storeNow();
  if (view === undefined || now === undefined || !hasStandbyData(view, primary)) return [];
  const forecast = finish(Forecast.of(view, now, randomStream(world.scenario.seed, 'what-if')));
  const source = { now, responses: readStandbys(world) };
  const { relocations } = finish(predictWithStandbys(forecast, { lose: [primary.nodeId] }, source));
  return relocations.flatMap(({ group, standby: { NodeID }, obstacle }) => {
    const standby = [...world.hosts.values()].find(({ nodeId }) => nodeId === NodeID);
    const volumes = group.records.map(({ Name }) => Name);
    if (obstacle !== undefined) world.count('branch failover not promised');
    if (obstacle !== undefined || standby === undefined || !volumes.every((volume) => isInUse(primary, volume)))
      return [];
    return { primary, standby, volumes, outage, dueAt: world.timeline.now + ms(DEADLINE_MS) };
  });
}

function hasStandbyData(view: View, { nodeId }: Host): boolean {
  return [...view.find('volumeRecord', 'node', nodeId)].some(({ Standby }) => Standby !== undefined);
}

function readStandbys(world: World): StandbyResponses {
  return new Map(
    Array.from(world.hosts.values(), ({ nodeId, data }) => {
      const inventory = { sequence: 0, entries: [], snapshotIds: [], ...data.ledger };
      return [nodeId, { kind: 'inventory', inventory } satisfies StandbyResponse];
    }),
  );
}

function finish<Result>(steps: Generator<undefined, Result>): Result {
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}
