/** Gives up one node that is down, for `ruche node replace`. */
import type { Instant } from '../../../base/index.ts';
import {
  copyHolderOf,
  describeVolumes,
  formerPrimariesOf,
  type Node,
  nameOf,
  type Service,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { type ReplicaState, replicasOf } from '../../replicas/state/index.ts';
import { timeOfDay, type Warning, type WriteContext, warning } from '../../runtime/write-context.ts';
import { allOf } from '../../runtime/writes.ts';
import {
  allTrashedStacks,
  describeRejoinedData,
  isOfGlobalService,
  servicesOfRecord,
  trashedRecordsOf,
} from '../../volumes/records/index.ts';
import { nodeRemoval } from '../members/index.ts';
import { isOnlyGlobalCopy } from './cluster-plan.ts';
import { type DataPlan, dependentServices, type PlannedRecovery, planRecoveries } from './data-plan.ts';
import { unplacedReplicas } from './progress.ts';
import { type Promotion, planPromotions, promotionCreations, type RecoverySources } from './standby-plan.ts';
import { recoveryCreation } from './writes.ts';

/** Older failed starts do not show that a service is failing now. */
const RECENT_FAILURES_MS = 15 * 60_000;

/** Chooses the copies on standbys for the data of a node, and the snapshots for the rest. */
export function planNodeRecovery(
  view: View,
  node: Node,
  sources: RecoverySources,
): DataPlan & { readonly promotions: readonly Promotion[] } {
  const { promotions, warnings: standbyWarnings } = planPromotions(view, node, sources);
  const promoted = new Set(promotions.flatMap(({ group }) => group.records.map(({ ID }) => ID)));
  const records = [...view.find('volumeRecord', 'node', node.ID)].filter(({ ID }) => !promoted.has(ID));
  const { recoveries, warnings } = planRecoveries(view, records, sources.snapshots, (record) =>
    isOnlyGlobalCopy(view, record),
  );
  const outages = recoveries.flatMap((recovery) => outageWarnings(view, recovery));
  return {
    promotions,
    recoveries,
    warnings: [
      ...rejoinWarnings(view, node),
      ...standbyWarnings,
      ...newerCopyWarnings(view, node),
      ...warnings,
      ...outages,
      ...trashWarnings(view, node),
    ],
  };
}

/** Warns if the host is back with data that is newer than any standby or backup. */
function rejoinWarnings(view: View, node: Node): Warning[] {
  const rejoined = describeRejoinedData(view, [...view.find('volumeRecord', 'node', node.ID)]);
  if (rejoined === undefined) return [];
  return [warning('data-at-risk', nameOf('node', node), `this may give up newer data, because ${rejoined.advice}`)];
}

/** Warns if the node is a standby whose copy may be the newest data, because the primary is lost or an older state has replaced it. */
function newerCopyWarnings(view: View, node: Node): Warning[] {
  const { DownSince = view.storeTime } = node.Internal;
  const lostAt = Date.parse(timeOfDay(view, DownSince));
  const mayBeNewer = (record: VolumeRecord) => {
    if (copyHolderOf(record) === node.ID && view.get('node', record.NodeID)?.Status.State !== 'ready') return true;
    // The status reports the writes that a failover has left on a former primary.
    if (record.Standby?.NodeID !== node.ID || formerPrimariesOf(record).includes(node.ID)) return false;
    return record.Branches?.some(({ At }) => Date.parse(At) >= lostAt) === true;
  };
  const names = [...view.list('volumeRecord')].filter(mayBeNewer).map(({ Name }) => Name);
  if (names.length === 0) return [];
  const volumes = describeVolumes([...new Set(names)].sort());
  const message = `${nameOf('node', node)} is the standby of ${volumes}, and its disk may have writes that no available copy or backup has; if it can return, wait for that`;
  return [warning('data-at-risk', volumes, message)];
}

/** Warns about the volumes of removed stacks that are lost with the trash of a node. */
function trashWarnings(view: View, node: Node): Warning[] {
  // A record that exists again has been restored, so the rest of the plan covers it.
  const lost = allTrashedStacks(view)
    .flatMap(trashedRecordsOf)
    .filter(({ ID, NodeID }) => NodeID === node.ID && view.get('volumeRecord', ID) === undefined);
  if (lost.length === 0) return [];
  const volumes = describeVolumes([...new Set(lost.map(({ Name }) => Name))].sort());
  const message = `the trash of ${nameOf('node', node)} is lost too, with ${volumes} of removed stacks; only backups and copies on other nodes remain`;
  return [warning('data-left-behind', volumes, message)];
}

/** Warns if a recovery also stops the services that have survived the node. */
function outageWarnings(view: View, recovery: PlannedRecovery): Warning[] {
  const { Stack, Volumes } = recovery;
  if (Stack === undefined) return [];
  const stops = (when: string) => [warning('outage', Stack, `the stack ${Stack} stops ${when}`)];
  if (holdsStack(view, recovery)) return stops('until its data is back, so that its global service cannot start empty');
  return Volumes.some(({ Snapshot }) => Snapshot?.Kind === 'dump') ? stops('while a dump is loaded') : [];
}

/**
 * Returns the transaction that removes a node and holds its replicas. So none starts empty, and none gets old data while the node can return.
 *
 * @throws As `nodeRemoval` and `promotionCreations` do.
 */
export function nodeRecovery(
  view: View,
  node: Node,
  { isForced, ...sources }: RecoverySources & { readonly isForced: boolean },
  context: WriteContext,
): Transaction {
  const { recoveries, promotions } = planNodeRecovery(view, node, sources);
  const failovers = promotionCreations(view, promotions, context);
  const creations = recoveries.map((recovery) =>
    recoveryCreation(view, recovery, holdsStack(view, recovery) ? 'stack' : 'replicas', context),
  );
  return allOf([nodeRemoval(view, node, isForced, context.now), ...failovers, ...creations]);
}

function holdsStack(view: View, { Volumes }: PlannedRecovery): boolean {
  return Volumes.flatMap(({ RecordID }) => view.get('volumeRecord', RecordID) ?? []).some(isOfGlobalService);
}

/** Each list has the names of services. */
interface AffectedServices {
  /** The services that must be stable before the recovery has succeeded. */
  readonly Services: string[];
  /** Those of them that had a replica on the node for which no other node is suitable. */
  readonly NeedNode: string[];
  /** The services that may depend on the data, but whose failure may have another cause. */
  readonly Failing: string[];
}

/** Sorts the services that the loss of a node affects. The node must not have been removed yet. */
export function affectedServices(
  view: View,
  node: Node,
  now: Instant,
  promotions: readonly Promotion[] = [],
): AffectedServices {
  const records = [...view.find('volumeRecord', 'node', node.ID)];
  const users = new Set(records.flatMap((record) => servicesOfRecord(view, record)));
  const hosted = [...view.tasksOfNode(node.ID)].flatMap(({ ServiceID }) => view.get('service', ServiceID) ?? []);
  const statesOf = (service: Service) =>
    replicasOf(view, service, { since: now - RECENT_FAILURES_MS, now, version: 'any' }).replicas;
  const promoted = promotions.flatMap(({ group }) => group.services);
  const needsNode = (service: Service) =>
    !promoted.includes(service) && unplacedReplicas(view, service, now).length > 0;
  const displaced = [...new Set([...users, ...hosted])].filter(needsNode);

  const isFailing = (service: Service) => {
    if (users.has(service) || displaced.includes(service)) return false;
    return needsNode(service) || statesOf(service).some(failsToStart);
  };
  const affected = [...new Set([...dependentServices(view, records), ...displaced])];
  const failing = affected.filter(isFailing);
  const namesOf = (services: readonly Service[]) => services.map((service) => nameOf('service', service)).sort();
  return {
    Services: namesOf(affected.filter((service) => !failing.includes(service))),
    NeedNode: namesOf(displaced),
    Failing: namesOf(failing),
  };
}

/** A replica that waits for a missing image fails rarely or never, so it does not count as a crash loop. */
function failsToStart(replica: ReplicaState): boolean {
  if (replica.state !== 'waiting') return replica.state === 'failed';
  const { reason, task, lastExit } = replica;
  return reason === 'starting' && (lastExit !== undefined || task?.Status.Err !== undefined);
}
