import {
  commandOf,
  copyHolderOf,
  hasSnapshots,
  isJob,
  type Node,
  nameOf,
  type Service,
  type StandbyAssignment,
  standbyObstacle,
  syncedStandbyOf,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { type FilterName, findRejection } from '../../placement/scheduler/index.ts';
import { isLive } from '../../replicas/tasks/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import {
  findVolumeRecord,
  hasVolumeHost,
  isLeftBehind,
  nodesWithNewerData,
  RecordWrites,
} from '../../volumes/records/index.ts';
import {
  admitsNode,
  type FailoverGroup,
  findStandbyGroup,
  isUnused,
  type StandbyGroup,
  standbyNodeOf,
} from './group.ts';
import { outageOf, poolHealthOf } from './outage.ts';

/**
 * How often a group's standby is checked again. Whether the group fits on a node depends on all tasks of that node, so
 * polling is cheaper than reacting to each change.
 */
const RECHECK_MS = 15_000;
/**
 * How long a standby may be unavailable before another node replaces it. A new standby needs a full copy, so the old
 * one gets time for a reboot or an upgrade.
 */
const REPLACEMENT_DELAY_MS = 5 * 60_000;
/** The same for a standby whose pool is broken. Only a disk that has hung for a moment recovers by itself. */
const BROKEN_POOL_DELAY_MS = 30_000;
/**
 * The most nodes that are tried as a standby after they could not start the group's tasks, or store its syncs. If more
 * fail, the cause is not the node, and further full copies would be wasted.
 */
const MAX_REJECTED_NODES = 3;

const NO_NODE =
  'no other node could run all its services; a standby needs a second node that meets their constraints, with btrfs and the embedded engine';

/**
 * The loop examines only records that are in the btrfs pool or have a standby. Other records get their assignment from
 * such a record of their group.
 */
const isTracked = ({ IsPooled, Standby }: VolumeRecord) => IsPooled === true || Standby !== undefined;

export function standbyLoop(): Loop {
  const keys = new Worklist<string>('standby');
  const services = new Set<string>();
  const loop = keyedLoop({
    name: 'standby',
    keys,
    start: (view) => eachInSteps(view.list('volumeRecord'), ({ ID }) => keys.mark(ID)),
    mark({ table, id, after }) {
      if (table === 'service') services.add(id);
      if (table === 'volumeRecord') for (const { ServiceID } of after?.Claims ?? []) services.add(ServiceID);
      if (table === 'volumeRecord' && after?.Standby !== undefined) keys.mark(id);
    },
    decide,
  });
  return {
    ...loop,
    reconcile(view, context) {
      for (const id of services)
        for (const record of view.find('volumeRecord', 'service', id)) if (isTracked(record)) keys.mark(record.ID);
      services.clear();
      return loop.reconcile(view, context);
    },
    dependsOn: ({ table }) => table === 'service' || table === 'volumeRecord',
  };
}

function decide(view: View, id: string, context: LoopContext): Decision {
  const record = view.get('volumeRecord', id);
  if (record === undefined || !isTracked(record)) return settled;
  const group = findStandbyGroup(view, record);
  if (group === undefined && record.Standby === undefined) return settled;
  const recheckAt = context.now + RECHECK_MS;
  const records = group?.records ?? [record];
  // Only the group's first tracked record makes the decision, so that it is made once.
  if (records.find(isTracked)?.ID !== id) return { transactions: [], recheckAt };
  // While the primary is down or its data has a problem, the standby's copy may be all that is left. The assignment
  // then stays, unless a user has discarded that data.
  const primary = view.get('node', record.NodeID);
  const isInDoubt =
    primary?.Status.State !== 'ready' || outageOf(primary) !== undefined || records.some(({ Problem }) => Problem);
  if (isInDoubt && !isLeftBehind(record)) return { transactions: [], recheckAt };

  const Standby = group === undefined ? keptAssignment(view, record) : assign(view, group, context);
  const writes = new RecordWrites(view, context);
  const isIncomplete = group !== undefined && !hasCompleteCopy(view, group);
  for (const member of records) {
    if (isIncomplete && syncedStandbyOf(member) !== undefined)
      writes.update(member, { Standby }, { kind: 'invalidated' });
    else writes.update(member, { Standby });
  }
  return { transactions: writes.transactions(), recheckAt };
}

/**
 * Returns the standby assignment that a volume outside any standby group keeps. A volume keeps its copy when its
 * service is removed, because the next deployment uses that data again. After the label was removed, it keeps the copy
 * until `standbyReleaseJob` has compared the two. Without an assignment, the standby moves its copy to the trash.
 */
function keptAssignment(view: View, record: VolumeRecord): StandbyAssignment | undefined {
  const holder = view.get('node', copyHolderOf(record) ?? '');
  if (holder === undefined || isLeftBehind(record)) return undefined;
  const canBeCompared = poolHealthOf(holder) === undefined && holder.Internal.HasLeft !== true;
  if (!canBeCompared && !isUnused(view, record)) return undefined;
  return { NodeID: holder.ID };
}

function assign(view: View, group: StandbyGroup, context: LoopContext): StandbyAssignment {
  const {
    Obstacle: _obstacle,
    Failover: _ended,
    UnfitSince = context.now,
    ...current
  } = currentAssignment(view, group);
  const Obstacle = findObstacle(group);
  if (Obstacle !== undefined) return { ...current, Obstacle };

  // A standby that the constraints exclude gets no syncs, so it is dropped immediately, even without a successor.
  const node = current.NodeID && admitsNode(view, group, current.NodeID) ? view.get('node', current.NodeID) : undefined;
  const tasks = tasksOf(view, group);
  const isUsable = (candidate: Node) =>
    poolHealthOf(candidate) === undefined && findMisfit(view, group, tasks, candidate) === undefined;
  const isFit = node !== undefined && isUsable(node);
  if (isFit && current.StartError === undefined && !current.IsAtFault) return current;

  // Remember a standby that fits but could not start the tasks or store the syncs, so that it is not chosen again.
  const RejectedNodeIDs = isFit && current.StartError ? [...(current.RejectedNodeIDs ?? []), node.ID] : [];
  const FailedNodeIDs = isFit && current.IsAtFault ? [...(current.FailedNodeIDs ?? []), node.ID] : [];
  const triedNodeIds = [...new Set([...RejectedNodeIDs, ...FailedNodeIDs])];
  const delayMs = poolHealthOf(node) === undefined ? REPLACEMENT_DELAY_MS : BROKEN_POOL_DELAY_MS;
  const isDue = node === undefined || node.Internal.HasLeft === true || context.now >= UnfitSince + delayMs;
  const isSuitable = (other: Node) => !triedNodeIds.includes(other.ID) && isUsable(other);
  const mayReplace = isDue && triedNodeIds.length <= MAX_REJECTED_NODES;
  const successor = mayReplace ? rankNodes(view, context).find(isSuitable)?.ID : undefined;
  if (successor === undefined) return node === undefined ? { Obstacle: NO_NODE } : { ...current, UnfitSince };

  return {
    NodeID: successor,
    ...(RejectedNodeIDs.length > 0 && { RejectedNodeIDs }),
    ...(FailedNodeIDs.length > 0 && { FailedNodeIDs }),
  };
}

/** Returns the group's assignment from those of its records. When groups merge, the node with a copy stays the standby. */
function currentAssignment(view: View, { nodeId, records }: StandbyGroup): StandbyAssignment {
  const usable = records.filter(
    ({ Standby: { NodeID = nodeId } = {} }) => NodeID !== nodeId && view.get('node', NodeID),
  );
  return (usable.find(syncedStandbyOf) ?? usable[0])?.Standby ?? {};
}

/** Reports whether one node has a copy of all volumes of a group. That ends when groups merge, or a volume joins one. */
function hasCompleteCopy(view: View, group: StandbyGroup): boolean {
  const nodeId = standbyNodeOf(group);
  return nodeId !== undefined && view.get('node', nodeId) !== undefined && group.records.every(syncedStandbyOf);
}

/**
 * Returns the obstacle that the loop has stored for a group, unless it has been overcome since. The loop clears it one
 * transaction later, and a deployment that has just removed the obstacle can report its result before that.
 */
export function currentStandbyObstacle(group: StandbyGroup): string | undefined {
  const stored = group.records[0]?.Standby?.Obstacle;
  return stored === undefined || stored === NO_NODE ? stored : findObstacle(group);
}

/**
 * Returns why a group cannot have a standby. A deployment refuses these cases or adds the missing label, but services
 * can also be created one by one through Docker's API.
 */
function findObstacle({ records, services }: StandbyGroup): string | undefined {
  for (const service of services) {
    const obstacle = standbyObstacle(service.Spec);
    if (obstacle !== undefined) return `${nameOf('service', service)} must run on the same node, and it ${obstacle}`;
  }
  const plain = records.find(({ IsPooled }) => !IsPooled);
  if (plain === undefined) return undefined;
  const writers = services.filter(({ ID }) => plain.Claims.some(({ ServiceID }) => ServiceID === ID));
  return writers.some(({ Spec }) => hasSnapshots(Spec))
    ? `volume ${plain.Name} has not been copied to storage with snapshots yet`
    : `volume ${plain.Name} is not in storage with snapshots; give its service the label ruche.volume.standby too`;
}

/** Returns a service for each task that the standby would have to run. */
function tasksOf(view: View, { nodeId, services }: FailoverGroup): Service[] {
  return services.flatMap((service) => {
    const local = [...view.tasksOfService(service.ID)].filter((task) => isLive(task) && task.NodeID === nodeId);
    const slots = isJob(service.Spec) ? 1 : new Set(local.map(({ Slot }) => Slot)).size;
    return Array<Service>(Math.max(1, slots)).fill(service);
  });
}

/**
 * Returns why the tasks of a group could not all start on another node now, as a phrase that follows the node's name.
 *
 * @param ignored The filters of the scheduler that do not count.
 */
export function describeMisfit(
  view: View,
  group: FailoverGroup,
  node: Node,
  ignored: readonly FilterName[],
): string | undefined {
  return findMisfit(view, group, tasksOf(view, group), node, ignored);
}

function findMisfit(
  view: View,
  { nodeId, records }: FailoverGroup,
  tasks: readonly Service[],
  node: Node,
  ignored: readonly FilterName[] = [],
): string | undefined {
  if (node.ID === nodeId) return 'has the data already';
  if (!hasVolumeHost(node)) return 'cannot store volumes';
  // A node has one volume of each name, so the group could not start where other data has or may get that name.
  const isNameTaken = ({ ID, Name }: VolumeRecord) => {
    const occupant = findVolumeRecord(view, node.ID, Name);
    if (occupant !== undefined && !isLeftBehind(occupant)) return true;
    return [...view.find('volumeRecord', 'volume', Name)].some(
      (other) => other.ID !== ID && other.Standby?.NodeID === node.ID,
    );
  };
  const newer = records.find((record) => nodesWithNewerData(view, record).some(({ ID }) => ID === node.ID));
  if (newer !== undefined) return `has newer data of volume ${newer.Name}`;
  const taken = records.find(isNameTaken);
  if (taken !== undefined) return `has other data under the name of volume ${taken.Name}`;
  const rejection = findRejection(view, node, tasks, { ignored });
  if (rejection === undefined) return undefined;

  const { Availability = 'active' } = node.Spec;
  if (Availability === 'active')
    return `cannot run ${nameOf('service', rejection.service)}: ${rejection.reasons.map(({ text }) => text).join('; ')}`;
  const command = commandOf({ Kind: 'activate-node', NodeID: node.ID, Name: nameOf('node', node) });
  return `is ${Availability === 'drain' ? 'drained' : 'paused'}; to activate it, run: ${command}`;
}

/**
 * Orders the candidates for a standby, with the fewest copies first. Ties are broken at random, because groups that are
 * decided together see the same counts and would otherwise choose the same node.
 */
function rankNodes(view: View, { random }: LoopContext): Node[] {
  const candidates = [...view.list('node')]
    .filter(({ Status, Description }) => Status.State === 'ready' && !Description?.Internal?.PoolProblem)
    .map((node) => ({
      node,
      copies: [...view.find('volumeRecord', 'standby', node.ID)].length,
      lot: random.below(2 ** 20),
    }))
    .sort((a, b) => a.copies - b.copies || a.lot - b.lot);
  return candidates.map(({ node }) => node);
}
