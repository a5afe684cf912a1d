/**
 * Grants and revokes the leases that a failover depends on, whether to a standby or with a network volume. A task with a
 * lease is killed by its node when the managers have not renewed that lease for 20 seconds. See docs/design/standby.md.
 */
import type { Instant } from '../../../base/index.ts';
import {
  declinesLease,
  equalCanonical,
  expectsOneWriter,
  hasStandby,
  isExclusive,
  isJob,
  isTerminal,
  MIN_MANAGERS_FOR_LEASES,
  type Node,
  newId,
  POOL_TIMEOUT_MS,
  type ServiceId,
  type ServiceSpec,
  type Task,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { hasLease, isLive, isSoleWriter, replaceTask } from '../../replicas/tasks/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { jobTasksOfRecords } from '../../volumes/records/index.ts';
import { type FailoverGroup, standbyGroupsOn } from './group.ts';
import { poolHealthOf } from './outage.ts';

/** How often a primary is examined for what no change of its own shows, such as the labels and the number of managers. */
const RECHECK_MS = 5_000;

/** Creates the loop that keeps the leases of each node's tasks as its standbys need them, and records the death of its pool. */
export function leaseLoop(): Loop {
  const keys = new Worklist<string>('leases');
  /** The nodes that had a standby group, a lease or a dead pool when they were last examined. */
  const tracked = new Set<string>();
  /** The services that may need leases and have changed since the last pass. Their tasks can be older than their labels. */
  const changedServices = new Set<ServiceId>();
  /** The services for which `isSoleWriter` has held. A new task of theirs needs a lease. */
  const soleWriters = new Set<ServiceId>();
  const isWatched = ({ NodeID, ServiceID }: Task) => tracked.has(NodeID ?? '') || soleWriters.has(ServiceID);
  const loop = keyedLoop({
    name: 'leases',
    keys,
    *start(view) {
      tracked.clear();
      soleWriters.clear();
      yield* eachInSteps(view.list('node'), (node) => needsDecision(node) && keys.mark(node.ID));
      yield* eachInSteps(view.list('volumeRecord'), ({ NodeID, Standby }) => Standby && keys.mark(NodeID));
      yield* eachInSteps(view.list('service'), ({ ID, Spec }) => mayNeedLeases(Spec) && changedServices.add(ID));
    },
    mark({ table, id, after }) {
      if (table === 'node' && after !== undefined && needsDecision(after)) keys.mark(id);
      if (table === 'volumeRecord' && after?.Standby !== undefined) keys.mark(after.NodeID);
      if (table === 'volumeRecord' && after?.IsShared)
        for (const { ServiceID } of after.Claims) changedServices.add(ServiceID);
      if (table === 'service' && after !== undefined && mayNeedLeases(after.Spec)) changedServices.add(after.ID);
      else if (table === 'service') soleWriters.delete(id as ServiceId);
      if (table === 'task' && after?.NodeID !== undefined && isWatched(after)) keys.mark(after.NodeID);
    },
    decide(view, id, context) {
      const decision = decide(view, id, context);
      if (decision === settled) tracked.delete(id);
      else tracked.add(id);
      return decision;
    },
  });
  return {
    ...loop,
    reconcile(view, context) {
      for (const id of changedServices) {
        const service = view.get('service', id);
        if (service !== undefined && isSoleWriter(view, service)) soleWriters.add(id);
        else if (!hasStandby(service?.Spec ?? {})) continue;
        for (const { NodeID } of view.tasksOfService(id)) if (NodeID !== undefined) keys.mark(NodeID);
      }
      changedServices.clear();
      return loop.reconcile(view, context);
    },
    dependsOn({ table, after }) {
      if (table === 'task') return after !== undefined && isWatched(after);
      if (table === 'service') return after !== undefined && mayNeedLeases(after.Spec);
      return table === 'node' || table === 'volumeRecord';
    },
  };
}

function mayNeedLeases(spec: ServiceSpec): boolean {
  return hasStandby(spec) || expectsOneWriter(spec);
}

function isOfSoleWriter(view: View, { ServiceID }: Task): boolean {
  const service = view.get('service', ServiceID);
  return service !== undefined && isSoleWriter(view, service);
}

function needsDecision(node: Node): boolean {
  return node.Status.State === 'down' || isInvolved(node);
}

function isInvolved(node: Node): boolean {
  const { PoolDeadSince, RevokedLeases } = node.Internal;
  const stored = PoolDeadSince ?? RevokedLeases ?? node.Description?.Internal?.LeaseGrants;
  return stored !== undefined || poolHealthOf(node) === 'dead';
}

function decide(view: View, id: string, context: LoopContext): Decision {
  const node = view.get('node', id);
  if (node === undefined) return settled;
  const groups = standbyGroupsOn(view, node.ID);
  const tasks = [...view.tasksOfNode(node.ID)].filter(({ Status }) => !isTerminal(Status.State));
  const needsUpdates = (task: Task) =>
    hasLease(view, task) ||
    (task.Internal.HasStandby ?? task.Internal.LeaseGrant) ||
    predatesStandby(view, task) ||
    isOfSoleWriter(view, task);
  if (groups.length === 0 && !isInvolved(node) && !tasks.some(needsUpdates)) return settled;
  const recheckAt = context.now + RECHECK_MS;
  if (node.Status.State === 'down') return { transactions: observeDownNode(node, context.now), recheckAt };
  // The description of a node without a session is stale, and such a node could not confirm a grant.
  if (node.Status.State !== 'ready') return { transactions: [], recheckAt };

  const transactions = [
    ...updatePoolState(view, node, tasks, context.now),
    ...updateGrants(view, groups, tasks, context),
  ];
  return { transactions, recheckAt };
}

/**
 * Stores when the leader has first seen that a node is down, which starts the fencing delay. Only dispatchers mark a
 * node as down, so that state is never one of the uncommitted changes that a loop can see.
 */
function observeDownNode(node: Node, now: Instant): Transaction[] {
  const { MarkedDown } = node.Internal;
  if (MarkedDown === undefined || MarkedDown.ObservedAt !== undefined) return [];
  const Internal = { ...node.Internal, MarkedDown: { ...MarkedDown, ObservedAt: now } };
  return [putIfUnchanged('node', { ...node, Internal })];
}

/**
 * Stores since when a node's pool is dead, and revokes the leases of the tasks that are to stop on that node.
 *
 * A dead disk can keep a node from reporting a stop, because the agent first writes that status to disk. The revocation
 * bounds the wait for the report. It lasts until the task has exited, even if the pool recovers, because a successor
 * may be counting on it.
 */
function updatePoolState(view: View, node: Node, tasks: readonly Task[], now: Instant): Transaction[] {
  const { PoolDeadSince = now - POOL_TIMEOUT_MS, RevokedLeases: earlier = [], ...others } = node.Internal;
  const isDead = poolHealthOf(node) === 'dead';
  const RevokedLeases = tasks.flatMap((task) => {
    const revocation = earlier.find(({ TaskID }) => TaskID === task.ID);
    if (revocation !== undefined) return revocation;
    return isDead && !isLive(task) && hasLease(view, task) ? { TaskID: task.ID, At: now } : [];
  });
  const Internal = { ...others, ...(isDead && { PoolDeadSince }), ...(RevokedLeases.length > 0 && { RevokedLeases }) };
  const isUnchanged = Internal.PoolDeadSince === node.Internal.PoolDeadSince && equalCanonical(RevokedLeases, earlier);
  return isUnchanged ? [] : [putIfUnchanged('node', { ...node, Internal })];
}

/**
 * Gives a lease to each task that needs one for a failover and does not have it through its service's label, as after
 * the cluster has grown to three managers. It withdraws the grants that are no longer needed. It also tells the tasks that
 * were running when their standby was turned on what their templates lack.
 */
function updateGrants(
  view: View,
  groups: readonly FailoverGroup[],
  tasks: readonly Task[],
  { random }: LoopContext,
): Transaction[] {
  const hasManagers = hasManagersForLeases(view);
  const leasedGroups = hasManagers ? groups.filter((group) => !declinesFailover(group)) : [];
  const services = leasedGroups.flatMap((group) => group.services);
  // A one-off task uses the volumes of a group without being a member.
  const jobTasks = leasedGroups.flatMap(({ records }) => jobTasksOfRecords(view, records));
  const isInGroup = (task: Task) =>
    services.some(({ ID }) => ID === task.ServiceID) || jobTasks.some(({ ID }) => ID === task.ID);
  return tasks.flatMap((task) => {
    const isOlderThanStandby = predatesStandby(view, task);
    if (isOlderThanStandby !== (task.Internal.HasStandby === true)) {
      const { HasStandby: _hasStandby, ...others } = task.Internal;
      return replaceTask(task, { ...task, Internal: isOlderThanStandby ? { ...others, HasStandby: true } : others });
    }

    const { LeaseGrant, ...Internal } = task.Internal;
    const hasLabel = isExclusive(view.template(task.ServiceID, Internal.SpecVersion)?.ServiceLabels);
    const hasGainedLabel = isOlderThanStandby && isExclusive(view.get('service', task.ServiceID)?.Spec.Labels);
    const needsGrant = !hasLabel && (hasGainedLabel || isInGroup(task) || (hasManagers && isOfSoleWriter(view, task)));
    if (needsGrant && LeaseGrant === undefined)
      return replaceTask(task, { ...task, Internal: { ...Internal, LeaseGrant: newId(random) } });
    // A stopping task keeps its lease, because its group may have moved on already, and be waiting for it.
    const isObsolete = !needsGrant && LeaseGrant !== undefined && isLive(task);
    return isObsolete ? replaceTask(task, { ...task, Internal }) : [];
  });
}

/** Reports whether a task's service has got its standby after the task was created. See `labelsKeepTasks`. */
function predatesStandby(view: View, { ServiceID, Internal }: Task): boolean {
  if (!hasStandby(view.get('service', ServiceID)?.Spec ?? {})) return false;
  return !hasStandby({ Labels: view.template(ServiceID, Internal.SpecVersion)?.ServiceLabels });
}

/** Reports whether a user has turned the automatic failover of a group off, with `ruche.unreachable.action=keep`. */
export function declinesFailover({ services }: FailoverGroup): boolean {
  return services.some(({ Spec }) => !isJob(Spec) && declinesLease(Spec.Labels));
}

/** Reports whether the cluster has so many managers that the failure of one does not expire all leases. */
export function hasManagersForLeases(view: View): boolean {
  const members = [...view.find('node', 'has', 'managerStatus')];
  // A promoted node has no vote until it has caught up.
  const voters = members.filter(({ ManagerStatus }) => ManagerStatus?.Reachability !== 'unknown');
  return voters.length >= MIN_MANAGERS_FOR_LEASES;
}
