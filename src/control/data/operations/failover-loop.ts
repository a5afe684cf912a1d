/**
 * Starts a failover or a move to the standby when its primary is lost, drained, shutting down or has a failing
 * disk. See docs/design/standby.md.
 *
 * A lease lets a task run only while its node is connected to the managers.
 */
import { assert, type Instant, RucheError } from '../../../base/index.ts';
import {
  type FailoverDecision,
  locksOf,
  type Node,
  newId,
  TASK_LEASE_MS,
  type Task,
  type VolumeRecord,
  volumeLock,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { nodeFencedAt, slotKeyOf } from '../../replicas/tasks/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { allOf, unchanged } from '../../runtime/writes.ts';
import { findHold } from '../../volumes/holds/index.ts';
import { findLockHolder, listOperations, RecordWrites } from '../../volumes/records/index.ts';
import { type Outage, outageOf, type StandbyGroup, standbyGroupsOn, standbyNodeOf } from '../standby/index.ts';
import { findFailoverObstacle, isRefusal } from './failover-obstacles.ts';
import { planFailover } from './failover-plan.ts';
import { isLeaving, planDeparture } from './move-plan.ts';
import { isTemporaryRejection, operationCreation } from './requests.ts';
import type { OperationPlan } from './steps.ts';

/**
 * How often a pending failover or move is examined. It can wait for nodes, availability budgets and other operations,
 * and it is rare, so polling is simpler than watching all of those.
 */
const STEP_INTERVAL_MS = 1_000;
/**
 * The delay between the operations of two groups on one node. They are created one at a time, because two operations
 * that are created together could choose the same lock.
 */
const NEXT_GROUP_MS = 50;
/** After a move has failed or was canceled, a drain waits this long before it starts another. */
const MOVE_RETRY_MS = 60_000;

/**
 * Creates the loop that starts a failover for each group on a node that is down or has a dead pool. It starts a move
 * for each group on a node that is drained, is shutting down, or has a pool with new errors.
 */
export function failoverLoop(): Loop {
  const keys = new Worklist<string>('failover');
  const loop = keyedLoop({
    name: 'failover',
    keys,
    start: (view) => eachInSteps(view.list('volumeRecord'), ({ NodeID, Standby }) => Standby && keys.mark(NodeID)),
    mark({ table, id, after }) {
      if (table === 'node' && after !== undefined && isLostOrLeaving(after)) keys.mark(id);
      if (table === 'volumeRecord' && after?.Standby !== undefined) keys.mark(after.NodeID);
    },
    decide,
  });
  return { ...loop, dependsOn: ({ table }) => table === 'node' || table === 'volumeRecord' };
}

function isLostOrLeaving(node: Node): boolean {
  return isLeaving(node) || outageOf(node) !== undefined;
}

function decide(view: View, id: string, context: LoopContext): Decision {
  const node = view.get('node', id);
  if (node === undefined || !isLostOrLeaving(node)) return settled;
  const outage = outageOf(node);
  const isDecided = ({ Standby }: VolumeRecord) =>
    outage !== undefined && Standby?.Failover?.DownSince === outage.since;
  const groups = standbyGroupsOn(view, node.ID).filter(({ records }) => !records.some(isDecided));
  if (groups.length === 0) return settled;
  const dueAt = failoverDueAt(node);
  if (context.now < dueAt) return { transactions: [], recheckAt: dueAt };

  for (const group of groups) {
    const write = unlessRejected(() =>
      outage === undefined ? startMove(view, group, context) : decideFailover(view, group, outage, context),
    );
    if (write === undefined) continue;
    const guard = { preconditions: [unchanged('node', node)], changes: [] };
    return { transactions: [allOf([guard, write])], recheckAt: context.now + NEXT_GROUP_MS };
  }
  return { transactions: [], recheckAt: context.now + STEP_INTERVAL_MS };
}

/**
 * Returns the store time from which the groups of a node may begin to fail over or to move.
 *
 * A node that is down can come back without any interruption until its leases expire. The failover begins then, and
 * prepares the standby while the node kills its tasks. `whenFenced` delays the promotion until that is over. Until
 * the lease loop has stored `ObservedAt`, the whole wait comes first.
 * A node with a dead pool is still connected, so the failover itself stops its tasks.
 */
function failoverDueAt(node: Node): Instant {
  const observedAt = node.Internal.MarkedDown?.ObservedAt;
  return observedAt === undefined ? (nodeFencedAt(node) ?? 0) : observedAt + TASK_LEASE_MS;
}

function unlessRejected<T>(plan: () => T | undefined): T | undefined {
  try {
    return plan();
  } catch (error) {
    if (error instanceof RucheError && isTemporaryRejection(error)) return undefined;
    throw error;
  }
}

/**
 * Starts a failover, or refuses it. The decision is stored in the volume records, so each outage is decided only once.
 * A refusal must be final: a task that was not known to have stopped may have written for any length of time since, and
 * a later failover would lose those writes. It returns `undefined` while the failover must wait.
 */
function decideFailover(
  view: View,
  group: StandbyGroup,
  { since: DownSince }: Outage,
  context: LoopContext,
): Transaction | undefined {
  const writes = new RecordWrites(view, context);
  const store = (Failover: FailoverDecision) => {
    for (const record of group.records) writes.update(record, { Standby: { ...record.Standby, Failover } });
    return allOf(writes.transactions());
  };
  const obstacle = findFailoverObstacle(view, group);
  if (obstacle !== undefined) return isRefusal(obstacle) ? store({ DownSince, Refusal: obstacle.reason }) : undefined;
  const standby = view.get('node', standbyNodeOf(group) ?? '');
  assert(standby !== undefined, 'a group without a failover obstacle has a standby');

  const OperationID = newId(context.random);
  const creation = operationCreation(view, OperationID, planFailover(view, group, standby, DownSince), context.now);
  return allOf([creation, store({ DownSince, OperationID })]);
}

function startMove(view: View, group: StandbyGroup, { now, random }: LoopContext): Transaction | undefined {
  const plan = planNextMove(view, group, now);
  return plan && operationCreation(view, newId(random), plan, now);
}

function planNextMove(view: View, group: StandbyGroup, now: Instant): OperationPlan | undefined {
  const locks = locksOfGroup(group);
  if (findLockHolder(view, locks) !== undefined || hasRecentFailure(view, group, now)) return undefined;
  return planDeparture(view, group);
}

/**
 * Reports whether a task on a drained node is left to the move of its group. It keeps running until the first sync has
 * ended, and the move's hold then stops it after its dependents. If the group cannot move, the drain stops the task, so
 * that the node still becomes empty.
 */
export function awaitsDeparture(view: View, task: Task, now: Instant): boolean {
  const { NodeID, ServiceID } = task;
  if (NodeID === undefined || outageOf(view.get('node', NodeID)) !== undefined) return false;
  if (findHold(view, slotKeyOf(task))?.Spec.StopsInOrder) return true;
  const group = standbyGroupsOn(view, NodeID).find(({ services }) => services.some(({ ID }) => ID === ServiceID));
  if (group === undefined) return false;
  const operation = findLockHolder(view, locksOfGroup(group));
  if (operation !== undefined) return operation.Spec.Source.Kind === 'node' && operation.Status.Phase === 'staging';
  const plan = unlessRejected(() => planNextMove(view, group, now));
  return plan !== undefined && plan.rejection === undefined;
}

function locksOfGroup({ nodeId, records }: StandbyGroup): string[] {
  return records.map(({ Name }) => volumeLock(nodeId, Name));
}

/** Only a move away from the group's node counts. A failed restore, or the move that brought the data there, does not delay the next move. */
function hasRecentFailure(view: View, group: StandbyGroup, now: Instant): boolean {
  const locks = locksOfGroup(group);
  return listOperations(view).some((operation) => {
    const { Source, Target } = operation.Spec;
    if (Source.Kind !== 'node' || Target.NodeID === group.nodeId) return false;
    const { Phase, FinishedAt = 0 } = operation.Status;
    const isRecentFailure = Phase === 'failed' && now < FinishedAt + MOVE_RETRY_MS;
    return isRecentFailure && locksOf(operation).some((lock) => locks.includes(lock));
  });
}
