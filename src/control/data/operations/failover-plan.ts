/**
 * Plans the promotion of a standby's copy. See docs/design/standby.md.
 *
 * A group is a set of services that must run on one node, with their volumes there. A lease lets a task run only while
 * its node is connected to the managers. A volume record is the entry in the cluster's store that tracks which node has the
 * current data of a volume.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */

import { assert, formatList, type Instant } from '../../../base/index.ts';
import {
  copyHolderOf,
  isExclusive,
  isIgnoredMount,
  isJob,
  isShuttingDown,
  isTerminal,
  type Node,
  nameOf,
  type Service,
  STACK_LABEL,
  type VolumeOperation,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findUnboundServices } from '../../placement/groups/index.ts';
import { findUnstoppedWriter, slotKey } from '../../replicas/tasks/index.ts';
import { warning } from '../../runtime/write-context.ts';
import {
  findVolumeLocations,
  hostnameOfData,
  localMountsOn,
  locateReplica,
  placeOf,
} from '../../volumes/records/index.ts';
import {
  type FailoverGroup,
  findFailoverGroup,
  fitsOnStandby,
  mainWriterOf,
  nameOfGroup,
  standbyNodeOf,
} from '../standby/index.ts';
import { impossible } from './errors.ts';
import { labelsOf } from './move-plan.ts';
import type { OperationPlan } from './steps.ts';

/** Returns the replicas that write to a group's volumes, and the first replica of each other member. */
function replicasOfGroup({ services, records }: FailoverGroup) {
  const claims = records.flatMap(({ Claims }) => Claims);
  return services.flatMap((service) => {
    const slots = new Set(claims.flatMap(({ ServiceID, Slot }) => (ServiceID === service.ID ? (Slot ?? []) : [])));
    const isWriter = slots.size > 0;
    return (isWriter ? [...slots] : [1]).map((slot) => ({ service, slot, isWriter }));
  });
}

/** Returns why some of a group's data would be missing on its standby, or `undefined` if all of it is synced there. */
export function findMissingData(view: View, group: FailoverGroup, standby: Node): string | undefined {
  const shared = group.records.find(({ Claims }) => Claims.some(({ Slot }) => Slot === undefined));
  if (shared !== undefined) return `a global service also writes to volume ${shared.Name}, and it cannot move`;
  for (const replica of replicasOfGroup(group)) {
    const { service } = replica;
    const mounts = localMountsOn(replica, standby).filter((mount) => !isIgnoredMount(service.Spec, mount));
    const missing = mounts.find(({ Source }) => !group.records.some(({ Name }) => Name === Source));
    if (missing === undefined) continue;
    const name = nameOf('service', service);
    const problem = `${name} would lack the data at ${missing.Target}, because the standby has no copy of volume ${missing.Source}`;
    const claimed = [...view.find('volumeRecord', 'service', service.ID)].filter(({ Name }) => Name === missing.Source);
    const primary = view.get('node', group.nodeId);
    const isElsewhere = claimed.length > 0 && claimed.every(({ NodeID }) => NodeID !== group.nodeId);
    if (isElsewhere && primary !== undefined)
      return `${problem}, which is on another node; run: ruche volume move ${name} ${nameOf('node', primary)}`;
    return `${problem}; mount it writable to give it one, or, if it needs none, list that path in the label ruche.volume.ignore`;
  }
  return undefined;
}

/**
 * Returns why a group that has a standby would not fail over automatically, even if the standby's copy were current.
 */
export function findFailoverObstacle(view: View, group: FailoverGroup): string | undefined {
  const standby = view.get('node', standbyNodeOf(group) ?? '');
  if (standby === undefined) return 'it has no standby';
  // Jobs are exempt, because they cannot have a lease. What a job writes on a lost node is lost like any other write
  // that has not been synced.
  const unleased = group.services.filter((service) => !isJob(service.Spec) && !hasLeases(view, service, group));
  if (unleased.length === 0) return findMissingData(view, group, standby) ?? describeUnboundMember(view, group);
  const names = formatList(unleased.map((service) => nameOf('service', service)));
  return `nothing stops ${names} on a node that is cut off, which needs the label ruche.unreachable.action=stop`;
}

/**
 * Returns why a group does not fail over automatically from a primary that is down, even if the standby's copy is
 * current.
 */
export function findAutomaticFailoverObstacle(view: View, group: FailoverGroup, primary: Node): string | undefined {
  if (group.records.some(({ Problem }) => Problem === 'diverged'))
    return "its data and the standby's copy have diverged, so only a user can choose between them";
  return primary.Internal.MarkedDown?.HasLostDaemon ? describeLostDaemon(primary) : findFailoverObstacle(view, group);
}

/**
 * Explains why there is no automatic failover after a primary's daemon has stopped. A host that shuts down stops its
 * containers after its daemon, so the managers cannot know when the last write was.
 */
function describeLostDaemon({ Description }: Node): string {
  if (Description?.Internal?.IsShuttingDown) return 'its host has shut down before the standby had the last writes';
  return 'only its daemon is known to have stopped, so its tasks may still run';
}

/**
 * Describes a service of the group that could restart on a node other than the standby, because no placement rule ties
 * it to the data or to a service with data.
 */
function describeUnboundMember(view: View, group: FailoverGroup): string | undefined {
  const writers = replicasOfGroup(group).flatMap(({ service, isWriter }) => (isWriter ? service : []));
  const [unbound] = findUnboundServices(view, group.services, writers);
  const writer = mainWriterOf(group);
  if (unbound === undefined || writer === undefined) return undefined;
  return `${nameOf('service', unbound)} would not follow the data; give it the label ruche.placement.with=${nameOf('service', writer.service)}`;
}

/**
 * Reports whether a service's tasks on the primary have leases, which stop them when the node is cut off. A task has a
 * lease only if its service had the label when the task was created.
 */
function hasLeases(view: View, { ID, Spec }: Service, { nodeId }: FailoverGroup): boolean {
  const tasks = [...view.tasksOfService(ID)].filter((task) => task.NodeID === nodeId && !isTerminal(task.Status.State));
  const templates = tasks.map(({ Internal }) => view.template(ID, Internal.SpecVersion));
  return isExclusive(Spec.Labels) && templates.every((template) => isExclusive(template?.ServiceLabels));
}

/**
 * Returns why a group could not start on its standby now. A promotion would then lose the unsynced writes without
 * ending the outage.
 */
export function findStartObstacle(view: View, group: FailoverGroup, standby: Node): string | undefined {
  const name = nameOf('node', standby);
  if (standby.Status.State !== 'ready') return `the standby ${name} is not ready`;
  if (isShuttingDown(standby)) return `the standby ${name} is shutting down`;
  if (!fitsOnStandby(view, group, standby))
    return `the standby ${name} is not active, lacks the resources, or has other data under the name of a volume`;
  const { NodeID, StartError } = group.records[0]?.Standby ?? {};
  return NodeID === standby.ID && StartError !== undefined ? `on the standby ${name}, ${StartError}` : undefined;
}

/**
 * Returns advice on how to go back to the volumes that the previous primary still has. They are the best data left if
 * the new primary is lost before its first sync. Returns `undefined` if a standby has a copy, or if there are no such
 * volumes.
 */
export function describeReturn(
  view: View,
  { records }: FailoverGroup,
): { readonly advice: string; readonly command: string } | undefined {
  const hasCopy = records.some((record) => copyHolderOf(record) !== undefined);
  const [nodeId = '', ...others] = new Set(records.map(({ FormerPrimaries }) => FormerPrimaries?.at(-1)));
  const former = view.get('node', nodeId);
  if (hasCopy || former === undefined || others.length > 0) return undefined;
  const host = nameOf('node', former);
  const command = records.map(({ Name }) => `ruche volume reset ${Name} --to ${host}`).join(' && ');
  return { advice: `go back to the older data on ${host}: ${command}`, command };
}

/** Reports whether the primary cannot hand over its data, so that an ordinary move is impossible. */
export function isPrimaryLost(view: View, { nodeId, records }: FailoverGroup): boolean {
  const state = view.get('node', nodeId)?.Status.State ?? 'down';
  return state === 'down' || records.some(({ Problem }) => Problem !== undefined);
}

/**
 * Plans to start a group from the copy on `target`. It does not authorize.
 *
 * @param downSince Set for an automatic failover, to the store time at which the primary was marked down.
 */
export function planFailover(view: View, group: FailoverGroup, target: Node, downSince?: Instant): OperationPlan {
  const { nodeId, records, services } = group;
  const replicas = replicasOfGroup(group);
  const writers = replicas.filter(({ isWriter }) => isWriter);
  const mounts = replicas.flatMap((replica) => localMountsOn(replica, target));
  const held = writers.filter(({ service }) => !isJob(service.Spec));
  const named = mainWriterOf(group);
  const [first] = records;
  assert(first !== undefined, 'a group has a volume');
  const Stack = named === undefined ? first.Stack : named.service.Spec.Labels?.[STACK_LABEL];
  // Without a service, no mount declares the labels of a volume.
  const ownerLabels = Stack === undefined ? {} : { [STACK_LABEL]: Stack };
  const spec: VolumeOperation['Spec'] = {
    Source: {
      Kind: 'standby',
      NodeID: nodeId,
      Hostname: hostnameOfData(view, first),
      Replica: nameOfGroup(group),
      ...(downSince !== undefined && { DownSince: downSince }),
    },
    Target: placeOf(target),
    ...(Stack !== undefined && { Stack }),
    Volumes: records.map(({ ID, Name }) => ({
      Volume: { Name, Labels: named === undefined ? ownerLabels : labelsOf(Name, mounts), IsPooled: true },
      RecordID: ID,
    })),
    HeldSlots: held.map(({ service, slot }) => slotKey(service.ID, { kind: 'slot', slot })).sort(),
    MovedSlots: writers.map(({ service, slot }) => ({ ServiceID: service.ID, Slot: slot })),
  };
  return { spec, node: target, services, warnings: [], rejection: findStartObstacle(view, group, target) };
}

/** What a user has named for a promotion. */
export type PromotionSubject =
  | { readonly service: Service; readonly slot: number | undefined }
  | { readonly record: VolumeRecord };

/**
 * Plans the promotion that a user asks for, who accepts a copy of any age. It does not authorize.
 *
 * @throws {RucheError} `volume-operation-impossible` unless `target` is the standby of that data.
 */
export function planManualFailover(
  view: View,
  request: PromotionSubject & { readonly target: Node },
  now: Instant,
): OperationPlan {
  const { target } = request;
  const name = 'record' in request ? request.record.Name : nameOf('service', request.service);
  const record = 'record' in request ? request.record : findRecordOfReplica(view, request.service, request.slot);
  const group = record && findFailoverGroup(view, record);
  const holders = group?.records.flatMap(({ Standby }) => [Standby?.NodeID, Standby?.FormerNodeID]) ?? [];
  if (group === undefined || !holders.includes(target.ID))
    throw impossible(`${nameOf('node', target)} is not the standby of ${name}; see: ruche status`);
  const plan = planFailover(view, group, target);
  if (!isPrimaryLost(view, group))
    return { ...plan, rejection: `the node with the data of ${name} is not down; move it without --accept-data-loss` };
  const warnings = [findMissingData(view, group, target), describeUnstoppedTask(view, group, now)].flatMap((message) =>
    message === undefined ? [] : warning('data-left-behind', name, message),
  );
  return { ...plan, warnings };
}

/** Returns a record with the data of a replica that has a standby. */
function findRecordOfReplica(view: View, service: Service, slot: number | undefined): VolumeRecord | undefined {
  const name = nameOf('service', service);
  const locations = findVolumeLocations(view, service.ID).filter(({ Slot }) => slot === undefined || Slot === slot);
  const [nodeId, ...others] = new Set(locations.map(({ NodeID }) => NodeID));
  if (others.length > 0)
    throw impossible(`${name} has several replicas with their own data; name one, such as ${name}.1`);
  const claimed = [...view.find('volumeRecord', 'service', service.ID)].filter(({ NodeID }) => NodeID === nodeId);

  // A service that was created during the outage has no claim on a volume record yet. Ask the scheduler which data it
  // is waiting for.
  const placement = locateReplica(view, service, slot ?? 1);
  const awaited = placement.kind === 'anywhere' ? [] : placement.records;
  return [...claimed, ...awaited].find(({ Standby }) => Standby !== undefined);
}

function describeUnstoppedTask(view: View, { nodeId }: FailoverGroup, now: Instant): string | undefined {
  const primary = view.get('node', nodeId);
  if (primary?.Status.State !== 'down') return undefined;
  const writer = findUnstoppedWriter(view, primary, now);
  if (writer === undefined || writer.stoppedBy !== undefined) return undefined;
  const host = nameOf('node', primary);
  return `tasks may still run on ${host}, so their successors wait until its daemon is back, or until you switch it off and run "ruche node rm --force ${host}"`;
}
