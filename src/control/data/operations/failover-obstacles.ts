/**
 * Decides whether a group fails over automatically. `findFailoverObstacle` is the only place for such a rule: the status
 * and `ruche what-if` call it before an outage, and the leader calls it during one. So a failover that was promised is
 * not refused later for a reason that the prediction did not check. See docs/design/standby.md.
 *
 * A lease lets a task run only while its node is connected to the managers.
 */
import { formatList, formatMs, type Instant } from '../../../base/index.ts';
import {
  commandOf,
  isIgnoredMount,
  isJob,
  isShuttingDown,
  isTerminal,
  type Mount,
  type Node,
  nameOf,
  type Service,
  type StandbyInventory,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findUnboundServices } from '../../placement/groups/index.ts';
import { hasLease, slotKeyOf, slotRefOf } from '../../replicas/tasks/index.ts';
import { timeOfDay } from '../../runtime/write-context.ts';
import { findHold } from '../../volumes/holds/index.ts';
import { findVolumeRecord, localMountsOn } from '../../volumes/records/index.ts';
import {
  declinesFailover,
  describeMisfit,
  type FailoverGroup,
  hasManagersForLeases,
  mainWriterOf,
  outageOf,
  poolHealthOf,
  type StandbyGroup,
  standbyNodeOf,
  standbyReport,
} from '../standby/index.ts';

/**
 * How long the managers may need to mark a failed primary as down, including an election. The lag is measured against
 * that moment, so a copy must stay current for this much longer before a failover can be promised.
 */
const DETECTION_MS = 20_000;

export interface FailoverObstacle {
  /**
   * - `chosen`: a user has turned the automatic failover off.
   * - `final`: the failover is refused for the whole outage, because it could lose more than it promises.
   * - `blocked`: the group cannot start on its standby. The failover waits, and proceeds when the cause has gone.
   * - `pending`: like `blocked`, but the cause normally goes away by itself, so it does not make the cluster degraded.
   */
  readonly kind: 'chosen' | 'final' | 'blocked' | 'pending';
  readonly reason: string;
}

/** What a standby has reported about its copies. */
export interface StandbyObservation {
  readonly inventory: StandbyInventory;
  /** The current store time. */
  readonly now: Instant;
}

/**
 * Returns why a group does not fail over automatically from its primary, or would not if that failed now.
 *
 * @param observation Without it, only the rules that need no response from the standby are checked.
 */
export function findFailoverObstacle(
  view: View,
  group: StandbyGroup,
  observation?: StandbyObservation,
): FailoverObstacle | undefined {
  const standby = view.get('node', standbyNodeOf(group) ?? '');
  if (standby === undefined) return { kind: 'final', reason: 'it has no standby' };
  const obstacles = [
    obstacleOf('final', describeUnsafePrimary(view, group)),
    observation && findCopyObstacle(view, group, standby, observation),
    findLeaseObstacle(view, group),
    obstacleOf('final', findMissingData(view, group, standby) ?? describeUnboundMember(view, group)),
    obstacleOf('blocked', findStartObstacle(view, group, standby)),
    obstacleOf('blocked', observation && describeOccupiedVolume(group, standby, observation.inventory)),
    obstacleOf('blocked', describeDecline(view, group, standby)),
    obstacleOf('pending', describeOccupyingJob(view, group, standby)),
  ].filter((obstacle) => obstacle !== undefined);
  return obstacles.find(({ kind }) => kind !== 'pending') ?? obstacles[0];
}

/** Reports whether an obstacle ends the failover, as opposed to delaying it. */
export function isRefusal({ kind }: FailoverObstacle): boolean {
  return kind === 'chosen' || kind === 'final';
}

function obstacleOf(kind: FailoverObstacle['kind'], reason: string | undefined): FailoverObstacle | undefined {
  return reason === undefined ? undefined : { kind, reason };
}

function describeUnsafePrimary(view: View, { nodeId, records }: FailoverGroup): string | undefined {
  if (records.some(({ Problem }) => Problem === 'diverged'))
    return "its data and the standby's copy have diverged, so only a user can choose between them";
  const primary = view.get('node', nodeId);
  return primary?.Internal.MarkedDown?.HasLostDaemon ? describeLostDaemon(primary) : undefined;
}

function findCopyObstacle(
  view: View,
  group: StandbyGroup,
  standby: Node,
  { inventory, now }: StandbyObservation,
): FailoverObstacle | undefined {
  const host = nameOf('node', standby);
  const outage = outageOf(view.get('node', group.nodeId));
  const report = standbyReport(group, inventory, now, outage?.lostAt ?? now + DETECTION_MS);
  if (report.state === 'current') return undefined;

  const kind = outage === undefined ? 'pending' : 'final';
  if (report.state === 'behind') {
    if (outage === undefined) return { kind: 'blocked', reason: `the copy on ${host} has too much lag` };
    // Without a quorum, the managers notice a lost node much later, and the service may have stopped long before.
    const age = `${timeOfDay(view, report.copy.confirmedAt)}, ${formatMs(report.ageMs)} before the managers noticed the failure`;
    return { kind, reason: `the copy on ${host} is from ${age}, and they cannot rule out writes in between` };
  }
  if (report.state !== 'mismatched') return { kind, reason: `${host} has no complete copy` };
  const time = timeOfDay(view, report.copy.confirmedAt);
  return { kind, reason: `the copy on ${host} is from ${time}, and a restore or a move has replaced that data` };
}

/**
 * Checks that each task of the group on the primary has a lease. Jobs get one too, but they are exempt here, or one
 * that has just started would prevent the failover. If such a task outlives the promotion, its result does not count.
 */
function findLeaseObstacle(view: View, group: FailoverGroup): FailoverObstacle | undefined {
  if (declinesFailover(group))
    return { kind: 'chosen', reason: 'the label ruche.unreachable.action=keep turns the automatic failover off' };
  const hasUnleasedTask = ({ ID }: Service) =>
    [...view.tasksOfService(ID)].some(
      (task) => task.NodeID === group.nodeId && !isTerminal(task.Status.State) && !hasLease(view, task),
    );
  const unleased = group.services.filter((service) => !isJob(service.Spec) && hasUnleasedTask(service));
  if (unleased.length === 0) return undefined;

  const names = formatList(unleased.map((service) => nameOf('service', service)));
  const problem = `nothing stops ${names} on a node that is cut off`;
  if (!hasManagersForLeases(view)) {
    const advice = 'add managers, or, to fail over only by hand, set the service label ruche.unreachable.action=keep';
    return { kind: 'final', reason: `${problem}, which needs three managers; ${advice}` };
  }
  const primary = view.get('node', group.nodeId);
  // A database exits when its disk fails, and the node cannot store the lease of the next task, so it would never confirm
  // that. The failover is safe without it, because it then waits until the node has reported that the task has stopped.
  if (primary?.Status.State === 'ready' && outageOf(primary) !== undefined) return undefined;
  const kind = primary?.Status.State === 'down' ? 'final' : 'pending';
  return { kind, reason: `${problem}, because its node has not confirmed a lease yet` };
}

/**
 * Returns why a group could not start on its standby now. A promotion would then lose the unsynced writes without
 * ending the outage. This also applies to a promotion that a user asks for.
 */
export function findStartObstacle(view: View, group: FailoverGroup, standby: Node): string | undefined {
  const name = nameOf('node', standby);
  if (standby.Status.State !== 'ready') return `the standby ${name} is not ready`;
  if (isShuttingDown(standby)) return `the standby ${name} is shutting down`;
  if (poolHealthOf(standby) === 'dead') return `the volume pool of the standby ${name} cannot be written to`;
  // A group can require the node of a global service that reads its volumes. While the failover itself keeps that task
  // stopped, the rule is not met, but it will be again after the promotion.
  const hasHeldOccupant = findOccupants(view, group, standby).some(({ task }) => findHold(view, slotKeyOf(task)));
  const misfit = describeMisfit(view, group, standby, hasHeldOccupant ? ['affinity'] : []);
  if (misfit !== undefined) return `the standby ${name} ${misfit}`;
  const { NodeID, StartError } = group.records[0]?.Standby ?? {};
  return NodeID === standby.ID && StartError !== undefined ? `on the standby ${name}, ${StartError}` : undefined;
}

/**
 * Returns the tasks on the standby that mount a volume with the name of one of the group's. Each has an empty or an old
 * volume there, as a global service that reads the group's logs does. A node replaces no volume that is in use, so the
 * failover stops these tasks, and they start again with the promoted data.
 */
export function findOccupants(view: View, { records }: FailoverGroup, standby: Node) {
  return [...view.tasksOfNode(standby.ID)].flatMap((task) => {
    const service = view.get('service', task.ServiceID);
    if (service === undefined || isTerminal(task.Status.State)) return [];
    const slot = slotRefOf(task).kind === 'slot' ? task.Slot : undefined;
    const names = localMountsOn({ service, slot }, standby).map(({ Source }) => Source);
    return records.some(({ Name }) => names.includes(Name)) ? { service, task } : [];
  });
}

/** Describes a job that uses the name of a group's volume on the standby. A failover stops no job there, so it waits for the end. */
function describeOccupyingJob(view: View, group: FailoverGroup, standby: Node): string | undefined {
  const job = findOccupants(view, group, standby).find(({ service }) => isJob(service.Spec))?.service;
  return job && `the job ${nameOf('service', job)} is using a volume of the same name on ${nameOf('node', standby)}`;
}

/**
 * Describes a standby whose copy will soon be too old, or that is about to be replaced by a node without a copy. That only
 * withdraws the promise. During an outage, the syncs always fail and the standby stays, so the lag of its copy decides.
 */
function describeDecline(view: View, { nodeId, records }: FailoverGroup, standby: Node): string | undefined {
  if (outageOf(view.get('node', nodeId)) !== undefined) return undefined;
  const host = nameOf('node', standby);
  if (poolHealthOf(standby) !== undefined) return `the volume pool of the standby ${host} has I/O errors`;
  const error = records[0]?.Standby?.PassError;
  return error && `the copy on ${host} cannot be updated: ${error}`;
}

/** Describes something on the standby that uses the name of a group's volume, and that the failover cannot stop. */
function describeOccupiedVolume(
  { records }: FailoverGroup,
  standby: Node,
  { obstacles = [] }: StandbyInventory,
): string | undefined {
  const obstacle = obstacles.find(({ recordId }) => records.some(({ ID }) => ID === recordId));
  return obstacle && `on the standby ${nameOf('node', standby)}, ${obstacle.reason}`;
}

/** Returns the replicas that write to a group's volumes, and the first replica of each other member. */
export function replicasOfGroup({ services, records }: FailoverGroup) {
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
    const unsynced = mounts.filter(({ Source }) => !group.records.some(({ Name }) => Name === Source));
    const missing = unsynced.find((mount) => !awaitsFirstRun(view, group, service, mount));
    if (missing === undefined) continue;
    const name = nameOf('service', service);
    const problem = `${name} would lack the data at ${missing.Target}, because the standby has no copy of volume ${missing.Source}`;
    const claimed = [...view.find('volumeRecord', 'service', service.ID)].filter(({ Name }) => Name === missing.Source);
    const primary = view.get('node', group.nodeId);
    const isElsewhere = claimed.length > 0 && claimed.every(({ NodeID }) => NodeID !== group.nodeId);
    if (isElsewhere && primary !== undefined)
      return `${problem}, which is on another node; run: ${commandOf({ Kind: 'move-data', Replica: name, Node: nameOf('node', primary) })}`;
    return `${problem}; mount it writable to give it one, or, if it needs none, list that path in the label ruche.volume.ignore`;
  }
  return undefined;
}

/** Reports whether a job or a service without tasks has yet to create a volume, which therefore has no data to lack. */
function awaitsFirstRun(view: View, group: FailoverGroup, service: Service, { Source = '', ReadOnly }: Mount): boolean {
  const isClaimed = [...view.find('volumeRecord', 'service', service.ID)].some(({ Name }) => Name === Source);
  const isIdle = isJob(service.Spec) || [...view.tasksOfService(service.ID)].length === 0;
  return isIdle && !ReadOnly && !isClaimed && findVolumeRecord(view, group.nodeId, Source) === undefined;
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
