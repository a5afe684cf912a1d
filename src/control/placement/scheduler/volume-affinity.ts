import { type Instant, unreachable } from '../../../base/index.ts';
import {
  commandOf,
  conditionTraits,
  describeConditions,
  describeVolumes,
  formatDuration,
  isTerminal,
  msToNanos,
  type Node,
  type NodeId,
  nameOfOperation,
  type Service,
  type Task,
  unreachableTimeoutMs,
  type VolumeLocation,
  type VolumeOperation,
  type VolumeRecord,
  volumeAffinityOf,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { evictionPauseEnd } from '../../replicas/eviction-pause/index.ts';
import { blockingConditions, isAssigned, isLive, isMigrating, isNewer } from '../../replicas/tasks/index.ts';
import {
  canRebuild,
  dataQueryOf,
  describeSplit,
  findAwaitedRestore,
  findDeclaredLocation,
  findFormerWriter,
  findNewerData,
  findStartingLocation,
  findVolumeLocation,
  findVolumeRecord,
  hostnameOfData,
  locateData,
  locationOfRecords,
  replicatingService,
} from '../../volumes/records/index.ts';
import { Candidate } from './candidate.ts';
import { dependsOnTasks, hasCapacity } from './filters.ts';
import { createEntry } from './node-set.ts';
import { type Reason, rejectionReasons } from './reasons.ts';
import type { Request } from './request.ts';
import { ServiceStates } from './service-states.ts';

/** How long after a node goes down a task waits for it, if the node has its data. This covers a typical reboot. */
export const VOLUME_WAIT_MS = 60_000;
/** The scheduler does not follow readiness, so a task that waits for another replica is examined at this interval. */
export const MEMBER_POLL_MS = 2_000;

/** What volume affinity means for a task that is about to be scheduled. */
export type VolumePlan =
  /** The task goes to the node that has its data. */
  | { readonly kind: 'stay'; readonly location: VolumeLocation; readonly candidate: Candidate }
  /** The task goes there once this other task has stopped. */
  | { readonly kind: 'await-stop'; readonly location: VolumeLocation; readonly task: Task }
  /** The task would fit there if the tasks that it replaces with start-first were stopped. */
  | { readonly kind: 'stop-first'; readonly location: VolumeLocation; readonly tasks: readonly Task[] }
  /** The task waits for the node. Without `until`, only a change of the node or the service ends the wait. */
  | {
      readonly kind: 'await-node';
      readonly location: VolumeLocation;
      readonly reason: string;
      readonly until?: Instant;
    }
  /** The task goes to a new node with the same hostname, which has the data unless the host was reinstalled. */
  | { readonly kind: 'follow-host'; readonly location: VolumeLocation; readonly candidate: Candidate }
  /** The task goes to another node and leaves its data behind. */
  | { readonly kind: 'move'; readonly location: VolumeLocation; readonly reason: string };

export interface VolumeQuery {
  readonly service: Service;
  readonly task: Task;
  readonly request: Request;
  readonly candidateOf: (id: NodeId) => Candidate | undefined;
  readonly now: Instant;
}

/** Decides how a pending task is placed. Returns `undefined` if it has no data to stay with. */
export function planVolumeAffinity(view: View, query: VolumeQuery): VolumePlan | undefined {
  const { service, task } = query;
  const restore = findAwaitedRestore(view, task);
  if (restore !== undefined) return planForRestore(restore);
  const untilChosen = planForNewerData(view, query);
  if (untilChosen !== undefined) return untilChosen;
  // A one-off task has a constraint for the node of the replica that it stands in for.
  if (service.Internal.Run !== undefined) return undefined;
  const location = findVolumeLocation(view, service.ID, task.Slot);
  const declared = location === undefined ? findDeclaredLocation(view, task) : undefined;
  if (declared !== undefined && !hasDataMoved(view, task)) {
    const records = declared.Volumes.flatMap((name) => findVolumeRecord(view, declared.NodeID, name) ?? []);
    return afterFormerWriters(view, query, records, planForDeclaredLocation(view, query, declared));
  }
  if (volumeAffinityOf(service.Spec) === 'none') return undefined;
  return (
    planForRecords(view, query) ?? planForStartingLocation(view, query) ?? planForNetworkVolumes(view, query, location)
  );
}

/**
 * A service that only names a network volume can run on any node that has a volume of that name, and its last node is
 * known to have one. The task returns there if it can, but does not wait for that node.
 */
function planForNetworkVolumes(
  view: View,
  query: VolumeQuery,
  location: VolumeLocation | undefined,
): VolumePlan | undefined {
  if (location === undefined) return undefined;
  const isShared = location.Volumes.some((name) => findVolumeRecord(view, location.NodeID, name)?.IsShared);
  const plan = isShared ? planForLocation(view, query, location) : undefined;
  return plan?.kind === 'stay' || plan?.kind === 'await-stop' ? plan : undefined;
}

/** No task starts while another node is known to have newer data than the volume that it would get. */
function planForNewerData(view: View, { service, task, now }: VolumeQuery): VolumePlan | undefined {
  if (view.count('volumeRecord') === 0 || volumeAffinityOf(service.Spec) === 'none') return undefined;
  const data = locateData(view, dataQueryOf(view, task));
  const records = data.kind === 'anywhere' ? [] : data.records;
  const location = locationOfRecords(records);
  const [reason] = records.flatMap((record) => findNewerData(view, record) ?? []);
  if (location === undefined || reason === undefined) return undefined;
  // The removal of the other node ends this wait too, and the scheduler does not follow that node.
  return { kind: 'await-node', location, reason, until: now + MEMBER_POLL_MS };
}

function planForRestore(restore: VolumeOperation): VolumePlan {
  const location = { ...restore.Spec.Target, Volumes: volumesOfOperation(restore) };
  return { kind: 'await-node', location, reason: `${nameOfOperation(restore)} is in progress` };
}

/** The label `ruche.volume.nodes` tends to stay in a file. It must not send a renamed service to the node that its data has since left. */
function hasDataMoved(view: View, task: Task): boolean {
  const data = locateData(view, dataQueryOf(view, task));
  return (
    data.kind !== 'anywhere' &&
    data.records.some(({ Generation, Replaces }) => Generation > 1 || Replaces !== undefined)
  );
}

/** Returns the nodes that a pending task may be waiting for. */
export function awaitedLocations(view: View, task: Task): Array<Pick<VolumeLocation, 'NodeID' | 'Hostname'>> {
  const data = locateData(view, dataQueryOf(view, task));
  const locations = [
    findVolumeLocation(view, task.ServiceID, task.Slot),
    findDeclaredLocation(view, task),
    findStartingLocation(view, task.ServiceID, task.Slot),
    data.kind === 'anywhere' ? undefined : data.records[0],
    data.kind === 'split' ? data.elsewhere : undefined,
  ];
  return locations.filter((location) => location !== undefined);
}

function planForRecords(view: View, query: VolumeQuery): VolumePlan | undefined {
  const data = locateData(view, dataQueryOf(view, query.task));
  const records = data.kind === 'anywhere' ? [] : data.records;
  const location = locationOfRecords(records);
  if (location === undefined) return undefined;
  if (data.kind === 'split') return { kind: 'await-node', location, reason: describeSplit(view, data) };
  const isLost = view.get('node', location.NodeID) === undefined;
  if (isLost && records.every((record) => replicatingService(view, record)?.ID === query.service.ID)) {
    if (records.every((record) => canRebuild(view, record))) return undefined;
    const reason = 'node was removed; the data is rebuilt when another replica is ready';
    return { kind: 'await-node', location, reason, until: query.now + MEMBER_POLL_MS };
  }
  return afterFormerWriters(view, query, records, planForLocation(view, query, location));
}

function afterFormerWriters(
  view: View,
  { task }: VolumeQuery,
  records: readonly VolumeRecord[],
  plan: VolumePlan,
): VolumePlan {
  const writer = plan.kind === 'stay' ? findFormerWriter(view, task, records) : undefined;
  return writer === undefined ? plan : { kind: 'await-stop', location: plan.location, task: writer };
}

/** A slot that has not run yet has no data to wait for or to leave behind. */
function planForStartingLocation(view: View, query: VolumeQuery): VolumePlan | undefined {
  const starting = findStartingLocation(view, query.service.ID, query.task.Slot);
  const plan = starting && planForLocation(view, query, starting);
  return plan?.kind === 'stay' || plan?.kind === 'stop-first' ? plan : undefined;
}

/** The first task of a slot never starts away from its declared data, whatever the affinity is. */
function planForDeclaredLocation(view: View, query: VolumeQuery, location: VolumeLocation): VolumePlan {
  const wait = (reason: string): VolumePlan => ({
    kind: 'await-node',
    location,
    reason: `${reason}; see the label ruche.volume.nodes`,
  });
  const node = query.candidateOf(location.NodeID)?.node;
  if (node === undefined) return wait('no node has this hostname');
  if (node.Status.State === 'down') return wait('node is down');
  const plan = planForLocation(view, query, location);
  return plan.kind === 'move' ? wait(plan.reason) : plan;
}

/** Checks the node itself first, and then the tasks on it. */
function planForLocation(view: View, query: VolumeQuery, location: VolumeLocation): VolumePlan {
  const candidate = query.candidateOf(location.NodeID);
  if (candidate === undefined) return planForLostNode(view, query, location, 'node was removed');
  const { node } = candidate;
  const obstacle = findLastingObstacle(candidate, query.request);
  if (node.Status.State === 'down')
    // Operators usually drain a node before it leaves the swarm.
    return obstacle === undefined
      ? planForDownNode(view, query, location, node)
      : planForLostNode(view, query, location, obstacle);
  if (obstacle !== undefined) return moveOrWait(query, location, obstacle);
  // The node either reconnects or is marked down within a few heartbeats.
  if (node.Status.State !== 'ready') return { kind: 'await-node', location, reason: 'node is reconnecting' };
  // An attempt that is bound to fail would use up the task's restart attempts.
  const conditions = blockingConditions(node, query.request.requirements);
  if (conditions.some(({ Type }) => !conditionTraits[Type].mayStartTasks))
    return { kind: 'await-node', location, reason: describeConditions(conditions) };
  return planForReadyNode(view, query, location, candidate);
}

/** Describes what keeps a task off a node even if the node is up and empty. */
function findLastingObstacle(candidate: Candidate, request: Request): string | undefined {
  const { Availability = 'active' } = candidate.node.Spec;
  if (Availability !== 'active') return `node availability is ${Availability}`;
  const reasons = rejectionReasons(candidate, request).filter(
    (reason) => appliesToVolumeNode(reason) && !dependsOnTasks(reason.filter),
  );
  return reasons.length === 0 ? undefined : joinReasons(reasons);
}

function moveOrWait({ service }: VolumeQuery, location: VolumeLocation, reason: string): VolumePlan {
  if (volumeAffinityOf(service.Spec) !== 'require') return { kind: 'move', location, reason };
  return { kind: 'await-node', location, reason: `${reason}; the task does not start without its data` };
}

function planForDownNode(view: View, query: VolumeQuery, location: VolumeLocation, node: Node): VolumePlan {
  const { since, until } = waitForDownNode(view, query.service, node);
  // A node cannot return if another node has taken over both its hostname and its address.
  const { Addr } = node.Status;
  const isReplaced = Addr !== undefined && findRejoinedHost(view, location, query)?.node.Status.Addr === Addr;
  if (volumeAffinityOf(query.service.Spec) === 'require' || isReplaced || query.now >= until)
    return planForLostNode(view, query, location, 'node is down');
  const limit = formatDuration(msToNanos(Math.round((until - since) / 1000) * 1000));
  return { kind: 'await-node', location, until, reason: `node is down; the task moves after ${limit}` };
}

/** The node is not expected back, but its host may have joined the swarm again. */
function planForLostNode(view: View, query: VolumeQuery, location: VolumeLocation, reason: string): VolumePlan {
  const { Spec } = query.service;
  const rejoined = findRejoinedHost(view, location, query);
  if (rejoined === undefined) return moveOrWait(query, location, reason);
  if (volumeAffinityOf(Spec) !== 'require') return { kind: 'follow-host', location, candidate: rejoined };
  const command = commandOf({ Kind: 'use-copy', Volumes: [...location.Volumes], Node: rejoined.node.ID });
  const advice = `a new node has the same hostname, and if it still has the data, run "${command}"`;
  return { kind: 'await-node', location, reason: `${reason}; ${advice}` };
}

/** The task waits for its predecessors, and for the capacity that stopping tasks are about to release. */
function planForReadyNode(view: View, query: VolumeQuery, location: VolumeLocation, candidate: Candidate): VolumePlan {
  const { service, request } = query;
  const { node } = candidate;
  const slot = query.task.Slot;
  const predecessors = [...view.tasksOfSlot(service.ID, slot)].filter((task) => occupies(task, node));
  // A start delay is not enough to keep two tasks out of one directory. It does not cover a task whose node was down
  // when it was replaced, and it expires before a long stop grace period does.
  const stopping = predecessors.find((task) => !isLive(task) || !isNewer(query.task, task));
  if (stopping !== undefined) return { kind: 'await-stop', location, task: stopping };
  // The replacement was created for a drain that has been canceled, so it was never meant to share the volume.
  if (predecessors.some(isMigrating)) return { kind: 'stop-first', location, tasks: predecessors };
  const reasons = rejectionReasons(candidate, request).filter(appliesToVolumeNode);
  if (reasons.length === 0) return { kind: 'stay', location, candidate };

  const others = [...view.tasksOfNode(node.ID)].filter((task) => occupies(task, node));
  const remaining = others.filter(isLive);
  const leaving = others.find((task) => !isLive(task));
  if (leaving !== undefined && fitsBeside(view, node, remaining, request))
    return { kind: 'await-stop', location, task: leaving };
  const unrelated = remaining.filter((task) => task.ServiceID !== service.ID || task.Slot !== slot);
  if (predecessors.length > 0 && fitsBeside(view, node, unrelated, request))
    return { kind: 'stop-first', location, tasks: predecessors };
  return moveOrWait(query, location, joinReasons(reasons));
}

/** Describes a plan for `docker service ps`, events, the log and `ruche explain`. The node comes first, because the CLI truncates errors. */
export function describeVolumePlan(view: View, plan: VolumePlan): string {
  const host = hostnameOfData(view, plan.location);
  const volumes = describeVolumes(plan.location.Volumes);
  switch (plan.kind) {
    case 'stay':
      return `the data in ${volumes} is on ${host}`;
    case 'await-stop':
      return `waiting for task ${plan.task.ID} to stop on ${host}, which has the data in ${volumes}`;
    case 'stop-first':
      return `stopping the old task first, because ${host} has the data in ${volumes} and cannot run both tasks`;
    case 'await-node':
      return `waiting for ${host}, which has the data in ${volumes} (${plan.reason})`;
    case 'follow-host':
      return `${host} joined the swarm again: the task has the data in ${volumes} only if that host kept it`;
    case 'move':
      return `data left on ${host}: the task moved to another node without the data in ${volumes} (${plan.reason})`;
    default:
      return unreachable(plan);
  }
}

/**
 * Finds a suitable node that has the hostname of the node with the data. A host gets a new node ID when it leaves the swarm
 * and joins it again, but it keeps its volumes.
 */
function findRejoinedHost(
  view: View,
  location: VolumeLocation,
  { candidateOf, request }: VolumeQuery,
): Candidate | undefined {
  return view
    .byName('node', hostnameOfData(view, location))
    .map(({ ID }) => candidateOf(ID))
    .find(
      (candidate) =>
        candidate !== undefined && rejectionReasons(candidate, request).every(({ filter }) => filter === 'condition'),
    );
}

/**
 * The node's state and conditions are handled separately. A condition never moves a task, because a database that fills
 * its disk must not restart with an empty volume elsewhere.
 */
function appliesToVolumeNode({ filter }: Reason): boolean {
  return filter !== 'ready' && filter !== 'condition';
}

function joinReasons(reasons: readonly Reason[]): string {
  return reasons.map(({ text }) => text).join('; ');
}

/** The wait is computed from stored times, so a new leader continues it. It lasts as long as any eviction delay. */
function waitForDownNode(view: View, service: Service, node: Node) {
  const since = node.Internal.DownSince ?? 0;
  const waitMs = Math.max(VOLUME_WAIT_MS, unreachableTimeoutMs(service.Spec));
  return { since, until: Math.max(since + waitMs, evictionPauseEnd(view, since)) };
}

function occupies(task: Task, node: Node): boolean {
  return task.NodeID === node.ID && isAssigned(task) && !isTerminal(task.Status.State);
}

/** Reports whether a node would have capacity for the request if it ran only the given tasks. */
function fitsBeside(view: View, node: Node, tasks: readonly Task[], request: Request): boolean {
  const candidate = new Candidate(node);
  const services = new ServiceStates();
  for (const task of tasks) {
    const entry = createEntry(view, task, services);
    if (entry !== undefined) candidate.reserve(entry);
  }
  const template = view.template(request.service.id, request.specVersion);
  return template !== undefined && hasCapacity(candidate, services.requestForTemplate(view, template));
}
