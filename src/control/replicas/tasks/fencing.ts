/**
 * Fencing of exclusive tasks. The next task of a slot may start only when the previous one is known to have stopped:
 * either its node has reported that, or the node has been down for so long that the task's lease has expired.
 */
import type { Instant } from '../../../base/index.ts';
import {
  allowsOverlap,
  COMMIT_ALLOWANCE_MS,
  declaresSoleWriter,
  FENCING_DELAY_MS,
  isExclusive,
  isTerminal,
  type Node,
  type Service,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isSoleWriter } from './network-volumes.ts';
import { isAssigned, isLive } from './slot.ts';

/** An earlier task that keeps an exclusive task from starting. */
export interface UnfencedTask {
  readonly node: Node | undefined;
  /** The store time from which its node must have killed it. Unset if no lease applies, so the node must report the stop. */
  readonly stoppedBy?: Instant;
}

/** Reports whether a slot of a service must never have two running tasks, because of its label or its network volumes. */
export function isFenced(view: View, service: Service): boolean {
  return isExclusive(service.Spec.Labels) || isSoleWriter(view, service);
}

/**
 * Returns the earlier tasks of a slot that have not been reported as stopped, if the service is fenced. A task that is
 * itself waiting to start does not count, and neither does the old task of a start-first update.
 */
export function findUnfencedTasks(view: View, service: Service, task: Task): UnfencedTask[] {
  if (!isFenced(view, service)) return [];
  const mayOverlap = (other: Task) => other.ID === task.ID || (allowsOverlap(service.Spec) && isLive(other));
  return [...view.tasksOfSlot(service.ID, task.Slot)].flatMap((other) =>
    mayOverlap(other) ? [] : (obstacleOf(view, other) ?? []),
  );
}

/**
 * Reports whether only its node may declare that a task has exited. A terminal state lets the next task of an exclusive slot start, or
 * a failover proceed, so a control loop must request a shutdown instead of writing such a state.
 */
export function needsStopReport({ Spec }: Service, task: Task): boolean {
  const isAwaited = isExclusive(Spec.Labels) || declaresSoleWriter(Spec) || task.Internal.LeaseGrant !== undefined;
  return isAwaited && mayHaveStarted(task);
}

function mayHaveStarted(task: Task): boolean {
  return isAssigned(task) && !isTerminal(task.Status.State) && task.DesiredState !== 'ready';
}

/** Returns a task of a fenced service that may still run on a node, with its service. Scans the tasks of the node. */
export function findUnstoppedWriter(
  view: View,
  node: Node,
  now: Instant,
  isRelevant: (service: Service) => boolean = () => true,
): (UnfencedTask & { readonly service: Service }) | undefined {
  for (const task of view.tasksOfNode(node.ID)) {
    const service = view.get('service', task.ServiceID);
    if (service === undefined || !isFenced(view, service) || !isRelevant(service)) continue;
    const obstacle = obstacleOf(view, task);
    if (obstacle !== undefined && now < (obstacle.stoppedBy ?? Number.POSITIVE_INFINITY))
      return { ...obstacle, service };
  }
  return undefined;
}

function obstacleOf(view: View, task: Task): UnfencedTask | undefined {
  if (!mayHaveStarted(task)) return undefined;
  const node = view.get('node', task.NodeID ?? '');
  const stoppedBy = fencedAt(view, task);
  return stoppedBy === undefined ? { node } : { node, stoppedBy };
}

/**
 * Reports whether a task's node is known to enforce a lease for it. Either its service had the label
 * `ruche.unreachable.action=stop` when the task was created, or its node has confirmed a later grant.
 */
export function hasLease(view: View, { ServiceID, NodeID, Internal }: Task): boolean {
  if (isExclusive(view.template(ServiceID, Internal.SpecVersion)?.ServiceLabels)) return true;
  const confirmed = view.get('node', NodeID ?? '')?.Description?.Internal?.LeaseGrants ?? [];
  return Internal.LeaseGrant !== undefined && confirmed.includes(Internal.LeaseGrant);
}

/**
 * Returns the store time by which a task's node must have killed it, because the managers no longer renew its lease.
 * They stop doing so when the node is down, or when they have revoked that lease. Returns `undefined` if the lease is
 * still renewed, or if nothing enforces it, which takes a running daemon.
 */
export function fencedAt(view: View, task: Task): Instant | undefined {
  const node = view.get('node', task.NodeID ?? '');
  if (node === undefined || !hasLease(view, task)) return undefined;
  if (node.Status.State === 'down') return node.Internal.MarkedDown?.HasLostDaemon ? undefined : nodeFencedAt(node);
  const revocation = node.Internal.RevokedLeases?.find(({ TaskID }) => TaskID === task.ID);
  if (node.Status.State !== 'ready' || revocation === undefined) return undefined;
  return revocation.At + COMMIT_ALLOWANCE_MS + FENCING_DELAY_MS;
}

/**
 * Returns the store time by which a node that is down must have killed all its tasks with a lease, provided that its
 * daemon runs. Returns `undefined` if the node is not down.
 *
 * A lease counts from the start of a read barrier after which a manager has found the node not to be down. A barrier that
 * starts after the leader has applied the state `down` sees that state, so no lease counts from later than `ObservedAt`.
 * `DownSince` gives no such guarantee, because it is chosen before the commit, and often on a follower's clock.
 */
export function nodeFencedAt({ Internal: { DownSince, MarkedDown } }: Node): Instant | undefined {
  if (DownSince === undefined) return undefined;
  const lastRenewedAt = MarkedDown?.ObservedAt ?? DownSince + COMMIT_ALLOWANCE_MS;
  return lastRenewedAt + FENCING_DELAY_MS;
}
