/**
 * Plans the move of a replica and its volumes to another node. The whole group moves. A group is a set of services that
 * must run on one node, with their volumes there.
 */

import { formatList, RucheError } from '../../../base/index.ts';
import {
  advise,
  commandOf,
  dataMounts,
  dataNameOf,
  describeVolumes,
  hasSnapshots,
  hasStandby,
  isApiSocket,
  isHostPath,
  isJob,
  isShuttingDown,
  MAX_OPERATION_VOLUMES,
  type Mount,
  type Node,
  type NodeId,
  nameOf,
  type Service,
  STACK_LABEL,
  sourceAs,
  specVersionOfSlot,
  type TaskTemplate,
  VOLUME_NAME,
  type VolumeOperation,
  volumeAffinityOf,
  volumesOfOperation,
} from '../../../model/index.ts';
import { serviceCountsFor, type View } from '../../../store/index.ts';
import { isActive } from '../../placement/affinity/index.ts';
import { findMovingGroup, type MovingGroup } from '../../placement/groups/index.ts';
import { type FilterName, findRejection } from '../../placement/scheduler/index.ts';
import { isFinished, isLive, parseSlotKey, type SlotKey, tasksInSlot } from '../../replicas/tasks/index.ts';
import { type Warning, warning } from '../../runtime/write-context.ts';
import { findHold } from '../../volumes/holds/index.ts';
import {
  dataMountsOn,
  findVolumeRecord,
  localMountsOn,
  nameOfReplica,
  placeOf,
  type Replica,
  referenceOfSlot,
  replicasOf,
  replicasWithVolumes,
} from '../../volumes/records/index.ts';
import {
  findStandbyGroup,
  mainWriterOf,
  planSync,
  poolHealthOf,
  type StandbyGroup,
  type SyncPlan,
  standbyNodeOf,
} from '../standby/index.ts';
import { impossible } from './errors.ts';
import { budgetRejection } from './move-budget.ts';
import type { OperationPlan } from './steps.ts';

/**
 * The most replicas in one move. Each is one change in the transaction that ties the tasks to the target, and a
 * transaction has a limited size.
 */
const MAX_REPLICAS = 100;

export interface MoveRequest {
  readonly service: Service;
  /**
   * The replica to move. It may be omitted if all of the service's data that is not yet on the target belongs to one
   * group.
   */
  readonly slot: number | undefined;
  readonly target: Node;
  /**
   * Set when a running move is planned again. It is needed to find the replicas that only read the volumes, which have
   * no node while the move keeps them stopped.
   */
  readonly previous?: VolumeOperation['Spec'];
}

export interface MovePlan extends OperationPlan {
  /** The replicas that move. */
  readonly replicas: readonly Replica[];
}

interface Group extends MovingGroup {
  /** A mount of each volume that one of the moving replicas writes to, by the volume's name. */
  readonly written: ReadonlyMap<string, Mount>;
}

const sourceOf = ({ Source = '' }: Mount) => Source;
const hasOptions = ({ VolumeOptions }: Mount) => Object.keys(VolumeOptions?.DriverConfig?.Options ?? {}).length > 0;
const isGlobalReplica = ({ slot }: Replica) => slot === undefined;

function isGlobalReader(replica: Replica, node: Node, isMoved: (volume: string) => boolean): boolean {
  const writes = dataMountsOn(replica, node).map(sourceOf).some(isMoved);
  return isGlobalReplica(replica) && !isJob(replica.service.Spec) && !writes;
}

/** Reports whether the groups of a node must move to their standbys: it is drained, shuts down or has a failing disk. */
export function isLeaving(node: Node): boolean {
  return node.Spec.Availability === 'drain' || isShuttingDown(node) || poolHealthOf(node) === 'failing';
}

/** Returns the replicas whose data is on a node, and which would lose it with that node. It scans all services. */
export function replicasWithDataOn(view: View, node: Node): Array<Replica & { readonly volumes: string[] }> {
  return replicasWithVolumes(view)
    .filter((replica) => replica.nodeId === node.ID && !isGlobalReplica(replica))
    .filter(({ service }) => volumeAffinityOf(service.Spec) !== 'none' && serviceCountsFor(view, service, 'moves'))
    .map((replica) => ({ ...replica, volumes: dataMountsOn(replica, node).map(sourceOf) }))
    .filter(({ volumes }) => volumes.length > 0);
}

/** Returns the templates of the tasks that a move would start on its target now. A service that is scaled to zero has none. */
export function templatesOfMove(view: View, { Spec }: Pick<VolumeOperation, 'Spec'>): TaskTemplate[] {
  const templates = new Set<TaskTemplate>();
  for (const key of Spec.HeldSlots) {
    const { serviceId, slotRef } = parseSlotKey(key as SlotKey); // `planMove` has made the keys.
    const service = view.get('service', serviceId);
    const task = tasksInSlot(view, serviceId, slotRef).find(isLive);
    const template = service && task && view.template(serviceId, specVersionOfSlot(service, task.Slot ?? 0));
    if (template !== undefined) templates.add(template);
  }
  return [...templates];
}

/**
 * Decides which volumes and replicas move with a service. It does not authorize.
 *
 * @throws {RucheError} `volume-operation-impossible` if the request does not name data that could move. Other problems are in `rejection`.
 */
export function planMove(view: View, request: MoveRequest): MovePlan {
  const { service, target, previous } = request;
  const candidates = findCandidates(view, request);
  const [named] = candidates;
  const source = view.get('node', named.nodeId ?? '');
  // A one-off task does not follow the data. It is stopped if the group must leave, and prevents the move otherwise.
  const isAbandoned = ({ service, nodeId }: Replica) =>
    service.Internal.Run !== undefined && source !== undefined && nodeId === source.ID && isLeaving(source);
  const all = replicasWithVolumes(view).filter((replica) => !isAbandoned(replica));
  const isHeld = ({ key, nodeId }: Replica) => nodeId === undefined && previous?.HeldSlots.includes(key);
  const neighbors = all.filter((replica) => replica.nodeId === named.nodeId || isHeld(replica));
  const group = source && withWrittenVolumes(findMovingGroup(view, named, neighbors, { source, target }), source);
  if (candidates.length > 1 && !candidates.every(({ key }) => group?.replicas.some((replica) => replica.key === key)))
    throw impossible(
      `${service.Spec.Name} has several replicas with their own data; name one, such as ${nameOfReplica(named)}`,
    );
  if (source === undefined || group === undefined)
    throw impossible(
      advise`the node with the data of ${nameOfReplica(named)} was removed; see: ${{ Kind: 'search-snapshots' }}`,
    );

  const usersOf = (replicas: readonly Replica[], node: Node, matches: (name: string) => boolean) =>
    replicas.filter((replica) => localMountsOn(replica, node).map(sourceOf).some(matches));
  const isWritten = (name: string) => group.written.has(name);
  const onTarget = all.filter(({ nodeId }) => nodeId === target.ID);
  const usersOnTarget = usersOf(onTarget, target, isWritten);
  // A node replaces no volume that is in use. A global service that only reads it, such as a log shipper, has no data of
  // its own there, so the move restarts its task, as a failover does.
  const readers = usersOnTarget.filter((replica) => isGlobalReader(replica, target, isWritten));
  const occupants = usersOnTarget.filter((replica) => !readers.includes(replica));
  const globalUsers = usersOf(neighbors.filter(isGlobalReplica), source, isWritten);

  // A volume that the group only reads is copied too, unless the target has its own volume of that name in use.
  const mounts = new Map(group.written);
  const warnings: Warning[] = [];
  const allMounts = group.replicas.flatMap((replica) => localMountsOn(replica, source));
  for (const mount of allMounts) {
    const name = sourceOf(mount);
    if (mounts.has(name) || hasOptions(mount)) continue;
    if (usersOf(onTarget, target, (other) => other === name).length === 0) mounts.set(name, mount);
    else
      warnings.push(
        warning(
          'data-left-behind',
          name,
          `the read-only volume ${name} is not copied, because ${nameOf('node', target)} uses its own`,
        ),
      );
  }
  for (const { service: reader } of globalUsers)
    warnings.push(
      warning(
        'data-left-behind',
        nameOf('service', reader),
        `the global service ${reader.Spec.Name} keeps reading the old copy on ${nameOf('node', source)}`,
      ),
    );
  for (const { service: reader } of readers) {
    const name = nameOf('service', reader);
    const message = `the global service ${name} restarts on ${nameOf('node', target)}, and then reads the moved data`;
    warnings.push(warning('outage', name, message));
  }
  for (const replica of group.replicas) {
    const own = replica.service.Spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
    const writable = own.filter(({ Type = 'bind', ReadOnly }) => Type === 'bind' && !ReadOnly).map(sourceOf);
    const paths = writable.filter((path) => !isApiSocket(path));
    if (paths.length > 0)
      warnings.push(
        warning(
          'data-left-behind',
          nameOf('service', replica.service),
          `${nameOfReplica(replica)} also writes to ${formatList(paths)}, and bind mounts are not copied`,
        ),
      );
  }

  warnings.push(...companionWarnings(view, group, target));

  const involved = [...group.replicas, ...globalUsers, ...usersOnTarget];
  const services = [...new Map(involved.map((replica) => [replica.service.ID, replica.service])).values()];
  const Stack = service.Spec.Labels?.[STACK_LABEL];
  const held = group.replicas.filter((replica) => !isJob(replica.service.Spec));
  const writers = group.replicas.filter((replica) => dataMountsOn(replica, target).length > 0);
  const spec: VolumeOperation['Spec'] = {
    Source: {
      Kind: 'node',
      ...placeOf(source),
      ...referenceOfSlot(named),
      Replica: nameOfReplica(named),
      ServiceIDs: services.map(({ ID }) => ID).sort(),
      ...(hasWorkingStandby(view, source, target, [...mounts.keys()]) && { UsesStandby: true }),
    },
    Target: placeOf(target),
    ...(Stack !== undefined && { Stack }),
    Volumes: [...mounts.keys()].sort().map((Name) => ({ Volume: { Name, Labels: labelsOf(Name, allMounts) } })),
    MovedSlots: writers.map(referenceOfSlot),
    HeldSlots: [...held, ...readers].map(({ key }) => key).sort(),
  };
  // The group can require the node of such a reader. That rule is not met while the move itself keeps the reader stopped.
  const hasStoppedReader = readers.some(({ key }) => findHold(view, key) !== undefined);
  const rejection =
    volumeRejection(mounts) ??
    neighborRejection(group, { globalUsers, occupants }, source, target) ??
    group.replicas.map((replica) => replicaRejection(view, replica, source, target)).find(Boolean) ??
    placementRejection(view, group, target, hasStoppedReader ? ['affinity'] : []) ??
    budgetRejection(view, held) ??
    (previous === undefined ? sourceRejection(source, group) : undefined);
  const distinct = new Map(warnings.map((each) => [each.message, each]));
  return { spec, node: target, replicas: group.replicas, services, warnings: [...distinct.values()], rejection };
}

/** Returns the sync that takes all these volumes from `source` to `target`, if `target` is their standby. */
function planSyncBetween(view: View, source: NodeId, target: NodeId, names: readonly string[]): SyncPlan | undefined {
  const record = findVolumeRecord(view, source, names[0] ?? '');
  const group = record && findStandbyGroup(view, record);
  const plan = group && planSync(view, group);
  const hasAll = names.every((name) => plan?.volumes.some((volume) => volume.name === name));
  return plan?.to === target && hasAll ? plan : undefined;
}

/**
 * Reports whether the target is the standby of these volumes and its syncs succeed. If they fail, the move uses an
 * ordinary copy, which may still work.
 */
function hasWorkingStandby(view: View, source: Node, target: Node, names: readonly string[]): boolean {
  const isFailing = names.some((name) => findVolumeRecord(view, source.ID, name)?.Standby?.PassError !== undefined);
  return !isFailing && planSyncBetween(view, source.ID, target.ID, names) !== undefined;
}

/** Returns the sync that carries the data of a move with `UsesStandby`, unless that has become impossible. */
export function planSyncOfMove(view: View, Spec: VolumeOperation['Spec']): SyncPlan | undefined {
  const plan = planSyncBetween(
    view,
    sourceAs('node', { Spec }).NodeID,
    Spec.Target.NodeID,
    volumesOfOperation({ Spec }),
  );
  if (plan === undefined) return undefined;
  // Use the move's own volume references. They carry the labels with which the node checks that an operator may use a
  // volume.
  const volumes = plan.snapshots.volumes.map((entry) => {
    const moved = Spec.Volumes.find(({ Volume }) => Volume.Name === entry.volume.Name);
    return { ...entry, volume: moved?.Volume ?? entry.volume };
  });
  return { ...plan, snapshots: { ...plan.snapshots, volumes } };
}

/** Returns warnings about the group's services that have no data. The move neither stops them nor waits for them. */
function companionWarnings(view: View, { replicas, followers, unbound }: Group, target: Node): Warning[] {
  const namesOfActive = (members: readonly Replica[]) =>
    members
      .filter(({ service }) => [...view.tasksOfService(service.ID)].some(isActive))
      .map(({ service }) => nameOf('service', service));
  const hostname = nameOf('node', target);
  const following = namesOfActive(followers).map((name) => {
    const message = `${name} is kept with the data, so it also stops, and starts on ${hostname} with any ports of its host; the move does not wait for it`;
    return warning('outage', name, message);
  });
  const staying = namesOfActive(unbound).map((name) => {
    const message = `${name} does not follow the data to ${hostname}, although a rule requires its node; give it the label ruche.placement.with=${replicas[0]?.service.Spec.Name}`;
    return warning('placement', name, message);
  });
  return [...following, ...staying];
}

/**
 * Returns the labels for the copy of a volume. The mount of the stack that owns it has precedence, because the target would reject that
 * stack's tasks if the copy belonged to another stack or to none.
 */
export function labelsOf(name: string, mounts: readonly Mount[]): Readonly<Record<string, string>> {
  const declared = mounts.filter((mount) => sourceOf(mount) === name).map((mount) => mount.VolumeOptions?.Labels ?? {});
  const ofStacks = declared.filter((labels) => labels[STACK_LABEL] !== undefined);
  const ofOwner = ofStacks.find((labels) => name.startsWith(`${labels[STACK_LABEL]}_`));
  return ofOwner ?? ofStacks[0] ?? Object.assign({}, ...declared);
}

/** Returns the replicas that a request may refer to, in the order of their slots. */
function findCandidates(view: View, { service, slot, target }: MoveRequest): [Replica, ...Replica[]] {
  const name = slot === undefined ? nameOf('service', service) : `${nameOf('service', service)}.${slot}`;
  const replicas = replicasOf(view, service).filter((replica) => slot === undefined || replica.slot === slot);
  if (replicas.some(isGlobalReplica)) throw impossible(`${name} is a global service, so its tasks never move`);
  if (dataMountsOn({ service, slot: slot ?? 1 }, target).length === 0)
    throw impossible(`${name} writes to no named local volume, so it has no data to move`);
  if (slot !== undefined && replicas.length === 0) throw impossible(`there is no replica ${name}`);
  const placed = replicas.filter(({ nodeId }) => nodeId !== undefined);
  if (placed.length === 0) throw impossible(`${name} has not run yet, so it has no data to move`);
  const [first, ...others] = placed
    .filter(({ nodeId }) => nodeId !== target.ID)
    .sort((a, b) => (a.slot ?? 0) - (b.slot ?? 0));
  if (first === undefined) throw impossible(`the data of ${name} is already on ${nameOf('node', target)}`);
  return [first, ...others];
}

function withWrittenVolumes(group: MovingGroup, node: Node): Group {
  const mounts = group.replicas.flatMap((replica) => dataMountsOn(replica, node));
  return { ...group, written: new Map(mounts.map((mount) => [sourceOf(mount), mount])) };
}

/**
 * Plans the move with which a group leaves a node that is drained or shutting down. It returns `undefined` if the group has no standby.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export function planDeparture(view: View, group: StandbyGroup): MovePlan | undefined {
  const target = view.get('node', standbyNodeOf(group) ?? '');
  const writer = mainWriterOf(group);
  return target && writer && planMove(view, { ...writer, target });
}

/** Returns why a group cannot move to its standby now. */
export function findDepartureObstacle(view: View, group: StandbyGroup): string | undefined {
  // The move is still tried, but it needs the same space and the same disk as the syncs.
  const { IsAtFault, PassError } = group.records[0]?.Standby ?? {};
  if (IsAtFault && PassError !== undefined) return `its copy cannot be updated: ${PassError}`;
  try {
    return planDeparture(view, group)?.rejection;
  } catch (error) {
    if (error instanceof RucheError && error.code === 'volume-operation-impossible') return error.message;
    throw error;
  }
}

function sourceRejection(source: Node, { replicas }: Group): string | undefined {
  if (source.Status.State === 'ready') return undefined;
  const hasCopy = replicas.some(({ service }) => hasStandby(service.Spec));
  const advice = hasCopy
    ? 'name its standby, and add --accept-data-loss'
    : `see: ${commandOf({ Kind: 'search-snapshots' })}`;
  return `${nameOf('node', source)} has the data, but it is not ready; if it is lost, ${advice}`;
}

function volumeRejection(mounts: ReadonlyMap<string, Mount>): string | undefined {
  if (mounts.size > MAX_OPERATION_VOLUMES) return `a move can have at most ${MAX_OPERATION_VOLUMES} volumes`;
  for (const [name, mount] of mounts) {
    if (!VOLUME_NAME.test(name)) return `${JSON.stringify(name)} is not the name of a volume`;
    if (hasOptions(mount)) return `volume ${name} has driver options, and only plain local volumes can be moved`;
  }
  return undefined;
}

function neighborRejection(
  group: Group,
  { globalUsers, occupants }: Record<'globalUsers' | 'occupants', readonly Replica[]>,
  source: Node,
  target: Node,
): string | undefined {
  if (group.replicas.length > MAX_REPLICAS) return `more than ${MAX_REPLICAS} tasks use the data; scale them down`;
  const shared = (mounts: readonly Mount[]) => mounts.map(sourceOf).filter((name) => group.written.has(name));
  for (const replica of globalUsers) {
    const names = shared(dataMountsOn(replica, source));
    if (names.length > 0)
      return `the global service ${replica.service.Spec.Name} also writes to ${describeVolumes(names)}, and it cannot move`;
  }
  const [occupant] = occupants;
  if (occupant === undefined) return undefined;
  const volumes = describeVolumes(shared(localMountsOn(occupant, target)));
  return `${nameOfReplica(occupant)} has its own data in ${volumes} on ${nameOf('node', target)}; choose another node`;
}

function replicaRejection(view: View, replica: Replica, source: Node, target: Node): string | undefined {
  const { service } = replica;
  const name = nameOfReplica(replica);
  const namesOn = (node: Node) => localMountsOn(replica, node).map(sourceOf).join();
  if (namesOn(source) !== namesOn(target)) return `the volumes of ${name} have different names on each node`;
  if (volumeAffinityOf(service.Spec) === 'none' && dataMountsOn(replica, source).length > 0)
    return `${name} would not stay with its data; remove its label ruche.volume.affinity=none`;
  const path = dataMounts(service.Spec).map(dataNameOf).find(isHostPath);
  if (path !== undefined)
    return `${name} also has data in the host path ${path}, which cannot be moved; if it needs no copy, list it in the label ruche.volume.ignore`;
  // An active job prevents the move, which would make it start over, unless the group must leave its node.
  const isActiveJob =
    !isLeaving(source) &&
    isJob(service.Spec) &&
    [...view.tasksOfService(service.ID)].some((task) => task.NodeID === source.ID && !isFinished(task));
  return isActiveJob ? `the job ${service.Spec.Name} is using the data; try again when it has ended` : undefined;
}

/**
 * Returns why a replica of the group could not be scheduled on the target. Without this check, a task with the default
 * volume affinity would start on another node, without its data.
 */
function placementRejection(
  view: View,
  group: Group,
  target: Node,
  ignored: readonly FilterName[],
): string | undefined {
  if (isShuttingDown(target)) return `${nameOf('node', target)} is shutting down`;
  const services = group.replicas.map(({ service }) => service);
  if (poolHealthOf(target) !== undefined && services.some(({ Spec }) => hasSnapshots(Spec)))
    return `the volume pool of ${nameOf('node', target)} has I/O errors`;
  const { followers, unbound } = group;
  const stuck = [...followers, ...unbound].find(({ service }) =>
    dataMounts(service.Spec).map(dataNameOf).some(isHostPath),
  );
  if (stuck !== undefined)
    return `${nameOfReplica(stuck)} must run on the same node, and its data in a host path cannot be moved`;
  const servers = followers.map(({ service }) => service).filter(({ Spec }) => !isJob(Spec));
  const rejection = findRejection(view, target, [...services, ...servers], { ignored });
  if (rejection === undefined) return undefined;
  const reasons = rejection.reasons.map(({ text }) => text).join('; ');
  const isConstrained = rejection.reasons.some(({ filter }) => filter === 'constraint');
  const advice = isConstrained ? '; first change its constraints, so that both nodes satisfy them' : '';
  return `${rejection.service.Spec.Name} cannot run on ${nameOf('node', target)} (${reasons})${advice}`;
}
