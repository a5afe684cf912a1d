import type { Instant } from '../../../base/index.ts';
import {
  drainPolicy,
  isTerminal,
  type NodeId,
  probeProblem,
  type Service,
  type Task,
  type TaskId,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { type Decision, settled } from '../../runtime/worklist.ts';
import {
  createTask,
  isDirty,
  isKnownReady,
  isLive,
  isMigrating,
  isNewer,
  newestOf,
  put,
  replaceTask,
  shouldRestart,
  slotRefOf,
  specUnchanged,
  stopTask,
  tasksInSlot,
  taskUnchanged,
  withDesiredState,
} from '../tasks/index.ts';

const MIGRATING_MESSAGE = 'draining: stopping once the replacement task is running';
const REBALANCING_MESSAGE = 'rebalancing: stopping once the replacement task is running';
/** The message that the agent reports for a running task. */
const RUNNING_MESSAGE = 'started';

/**
 * Advances the start-first migration of a task from a drained node: create the replacement, wait for it and report what
 * blocks it, then stop the task.
 *
 * The deadline is stored on the task, so a new leader continues it.
 *
 * @returns `undefined` if the deadline has passed or no replacement may be created. The task is then handled like any
 *   other drained task.
 */
export function decideMigration(view: View, service: Service, task: Task, context: LoopContext): Decision | undefined {
  const slot = tasksInSlot(view, task.ServiceID, slotRefOf(task));
  const others = slot.filter((other) => other.ID !== task.ID && isLive(other));
  // If both tasks are on drained nodes, the newer one is replaced last.
  const replacement = others.find(
    (other) => isKnownReady(view, other) && (!isOnDrained(view, other) || isNewer(other, task)),
  );
  if (replacement !== undefined) return { transactions: [finishMigration(task, replacement)] };
  const leaveBy = task.Internal.LeaveBy ?? context.now + drainPolicy(service.Spec).timeoutMs;
  if (context.now >= leaveBy) return undefined;
  if (others.length > 0) return waitForReplacement(task, leaveBy, blockedReason(slot, task, others));
  if (shouldRestart(view, service, task))
    return { transactions: [startMigration(service, task, leaveBy, context)], recheckAt: leaveBy };
  if (task.Internal.LeaveBy === undefined) return undefined;
  return waitForReplacement(task, leaveBy, blockedReason(slot, task, []) ?? 'no restart attempts remain');
}

/**
 * Handles a migrating task whose node is not drained. It stops if its replacement runs, and it waits while a
 * rebalancing moves it or an update replaces it. Otherwise the migration is canceled, and the replacement is shut down.
 */
export function decideOptionalMigration(view: View, service: Service, task: Task, context: LoopContext): Decision {
  const others = tasksInSlot(view, task.ServiceID, slotRefOf(task)).filter(
    (other) => other.ID !== task.ID && isLive(other),
  );
  const isReplaced = others.some((other) => isKnownReady(view, other) && !isOnDrained(view, other));
  if (isReplaced) return { transactions: stopTask(task, 'shutdown') };
  if (isBeingMoved(service, task, others)) return settled;
  const awaitsUpdate = isDirty(view, service, task) && others.some(({ Internal }) => Internal.MoveTo === undefined);
  if (awaitsUpdate) {
    const { LeaveBy = context.now } = task.Internal;
    return context.now < LeaveBy
      ? { transactions: [], recheckAt: LeaveBy }
      : { transactions: stopTask(task, 'shutdown') };
  }
  const { LeaveBy: _deadline, ...internal } = task.Internal;
  const restored = { ...withStatusMessage(task, RUNNING_MESSAGE, undefined), Internal: internal };
  return {
    transactions: [
      {
        preconditions: [taskUnchanged(task), ...others.map(taskUnchanged)],
        changes: [put(restored), ...others.map((other) => put(withDesiredState(other, 'shutdown')))],
      },
    ],
  };
}

/** Returns whether the service's rebalancing still waits for one of `others` to take over from the task. */
function isBeingMoved({ Version, Internal: { Rebalance } }: Service, task: Task, others: readonly Task[]): boolean {
  if (Rebalance?.State !== 'moving' || Rebalance.Version !== Version.Index) return false;
  const replacementId = Rebalance.Moves.find((move) => move.Task === task.ID)?.Replacement;
  return others.some(({ ID }) => ID === replacementId);
}

/**
 * Starts the migration of a running task for a rebalancing. The caller must record the replacement on the service in
 * the same transaction, or else the migration is canceled.
 *
 * @param move.leaveBy The store time at which the task stops in any case, if its node is drained in the meantime.
 */
export function startMove(
  service: Service,
  task: Task,
  move: { readonly to: NodeId; readonly leaveBy: Instant },
  context: LoopContext,
): { readonly transaction: Transaction; readonly replacementId: TaskId } {
  const updated = withStatusMessage(task, REBALANCING_MESSAGE, undefined);
  const migrating = { ...updated, Internal: { ...task.Internal, LeaveBy: move.leaveBy } };
  const creation = createTask(service, { slotRef: slotRefOf(task), moveTo: move.to }, context);
  return {
    transaction: { preconditions: [taskUnchanged(task)], changes: [put(migrating), creation] },
    replacementId: creation.object.ID,
  };
}

/** Returns whether a newer live task already occupies the slot, in which case this task needs no replacement. */
export function hasSuccessor(view: View, task: Task): boolean {
  return tasksInSlot(view, task.ServiceID, slotRefOf(task)).some(
    (other) => isLive(other) && !isTerminal(other.Status.State) && isNewer(other, task),
  );
}

export function isOnDrained(view: View, { NodeID }: Task): boolean {
  return view.get('node', NodeID ?? '')?.Spec.Availability === 'drain';
}

function startMigration(service: Service, task: Task, leaveBy: Instant, context: LoopContext): Transaction {
  const updated = withStatusMessage(task, MIGRATING_MESSAGE, undefined);
  const migrating = { ...updated, Internal: { ...task.Internal, LeaveBy: leaveBy } };
  return {
    preconditions: [taskUnchanged(task), specUnchanged(service)],
    changes: [put(migrating), createTask(service, { slotRef: slotRefOf(task) }, context)],
  };
}

/** Shuts down the old task, provided that its replacement has not changed in the meantime. */
function finishMigration(task: Task, replacement: Task): Transaction {
  return {
    preconditions: [taskUnchanged(task), taskUnchanged(replacement)],
    changes: [put(withDesiredState(task, 'shutdown'))],
  };
}

/**
 * Records why the migration is waiting. It also sets the deadline, which is missing if the slot was already in a
 * start-first update when the node was drained.
 */
function waitForReplacement(task: Task, leaveBy: Instant, reason: string | undefined): Decision {
  const updated = withStatusMessage(
    task,
    MIGRATING_MESSAGE,
    reason === undefined ? undefined : `drain is blocked: ${reason}`,
  );
  const waiting =
    task.Internal.LeaveBy === leaveBy ? updated : { ...updated, Internal: { ...task.Internal, LeaveBy: leaveBy } };
  return { transactions: waiting === task ? settled.transactions : [replaceTask(task, waiting)], recheckAt: leaveBy };
}

/** Returns why the replacement is not running: its own error, or else the error of the previous attempt. */
function blockedReason(slot: readonly Task[], task: Task, others: readonly Task[]): string | undefined {
  const last = newestOf(others);
  const problem = last && (last.Status.Err ?? probeProblem(last.Status));
  if (last !== undefined && problem !== undefined && !isMigrating(last)) return `task ${last.ID}: ${problem}`;
  const lastFailed = newestOf(slot.filter((other) => isTerminal(other.Status.State) && isNewer(other, task)));
  return lastFailed?.Status.Err === undefined ? undefined : `task ${lastFailed.ID}: ${lastFailed.Status.Err}`;
}

/** Returns the task with a new status message and error but the same timestamp, or itself if nothing changes. */
function withStatusMessage(task: Task, message: string, error: string | undefined): Task {
  if (task.Status.Message === message && task.Status.Err === error) return task;
  const { Reason: _reason, Err: _error, ErrReason: _errorReason, ...status } = task.Status;
  return { ...task, Status: { ...status, Message: message, ...(error === undefined ? {} : { Err: error }) } };
}
