import {
  endedOnItsOwn,
  isAwaitedReplacement,
  isJob,
  isTerminal,
  maxUnavailable,
  type Node,
  restartPolicy,
  runningSince,
  type Service,
  specVersionOfSlot,
  type Task,
  type TaskStatus,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { type Decision, settled } from '../../runtime/worklist.ts';
import { allOf, unchanged } from '../../runtime/writes.ts';
import { AvailabilityBudget, BUDGET_POLL_MS, stopByChoice } from '../budget/index.ts';
import { evictionTime } from '../eviction-pause/index.ts';
import { ranWithoutDependency } from '../state/index.ts';
import {
  blockingConditions,
  cachedToleratedConditions,
  canMigrateStartFirst,
  checkStartDelay,
  currentPreparation,
  desiredStateAfterStart,
  findCompletion,
  findUnfencedTasks,
  hasStaleVolume,
  isAssigned,
  isBesideMove,
  isInCurrentIteration,
  isKnownSilent,
  isKnownToRun,
  isLive,
  isMigrating,
  isTiedToData,
  keptCompletion,
  mayRunGlobal,
  migratesOnlyIfListening,
  needsStopReport,
  newestOf,
  replaceTask,
  type StartDelay,
  shouldRestart,
  slotRefOf,
  specUnchanged,
  startDelayFor,
  stopAndReplace,
  stopTask,
  taskSpec,
  tasksInSlot,
  taskUnchanged,
  withDesiredState,
  withObservedStatus,
  withPrecondition,
  withPreparation,
} from '../tasks/index.ts';
import { drainObstacle, hasDrainError, withDrainError } from './blocked-drain.ts';
import { awaitDrainPreparation, PREPARATION_POLL_MS } from './drain-preparation.ts';
import { decideMigration, decideOptionalMigration, hasSuccessor } from './migration.ts';
import { awaitsPreReleaseSnapshot } from './pre-release-snapshot.ts';

/** Minimum restart delay after two consecutive rejections. Users do not notice it, but it protects the Raft log. */
const REJECTION_BACKOFF_MS = 1_000;

/**
 * Reconciles one live task. It is replaced if it has terminated or its node is deleted, down or drained, and it is
 * started when its start delay ends. A task on a drained node may keep running until its replacement does.
 *
 * The shutdown and the replacement share one transaction, so a slot is never left empty or duplicated.
 */
export function decideRestart(view: View, task: Task, context: LoopContext): Decision {
  const service = view.get('service', task.ServiceID);
  // The job loop removes the tasks of earlier runs.
  if (service === undefined || !isLive(task) || !isInCurrentIteration(service, task)) return settled;
  const node = task.NodeID === undefined ? undefined : view.get('node', task.NodeID);
  const isTerminated = isTerminal(task.Status.State);
  // An operation stops the services that it knows from its plan, but a job can start at any time.
  if (isJob(service.Spec) && !isTerminated && hasStaleVolume(view, task))
    return decideReplacement(view, service, task, context);
  const lostNode = task.NodeID !== undefined && isInvalidNode(node);
  const isDraining = !isTerminated && node?.Spec.Availability === 'drain' && node.Status.State !== 'down';
  const budget = isDraining ? AvailabilityBudget.of(view, service, context.now) : undefined;
  if (budget !== undefined) return drainWithinBudget(view, service, task, budget, context);
  if (hasDrainError(task)) return { transactions: [replaceTask(task, withDrainError(task, undefined))], more: true };
  if (!isTerminated && !lostNode) return decideStayingTask(view, service, task, context);
  const isDown = node?.Status.State === 'down';
  const evictAt = node === undefined ? 0 : evictionTime(view, service, node, task);
  if (context.now < evictAt) return { transactions: [], recheckAt: evictAt };
  if (!isDown && canMigrateStartFirst(view, service, task, node)) return drainStartFirst(view, service, task, context);
  const preparing = isDraining ? awaitDrainPreparation(view, service, task, context.now) : undefined;
  if (preparing !== undefined) return preparing;
  const decision = decideReplacement(view, service, task, context);
  if (!isDown || isTerminated) return decision;
  const hasBudget = maxUnavailable(service.Spec) !== undefined;
  if (!(hasBudget || isMigrating(task) || canMigrateStartFirst(view, service, task, node))) return decision;
  // If the node returns before this commits, it still runs the task, which must then wait for its budget or its replacement.
  const transactions = decision.transactions.map((transaction) =>
    withPrecondition(transaction, unchanged('node', node)),
  );
  return { ...decision, transactions };
}

function drainStartFirst(view: View, service: Service, task: Task, context: LoopContext): Decision {
  if (migratesOnlyIfListening(service, task)) {
    const preparing = awaitDrainPreparation(view, service, task, context.now);
    if (preparing !== undefined) return preparing;
    if (isKnownSilent(view, task)) return decideReplacement(view, service, task, context);
  }
  return decideMigration(view, service, task, context) ?? decideReplacement(view, service, task, context);
}

/** Reconciles a task that has not terminated, on a node that it may stay on. */
function decideStayingTask(view: View, service: Service, task: Task, context: LoopContext): Decision {
  if (isMigrating(task)) return decideOptionalMigration(view, service, task, context);
  if (task.Internal.Preparation !== undefined) return reviewPreparation(view, task, context);
  return startDelayedTask(view, service, task, context);
}

/** Removes the preparation of a task whose update or drain has been canceled. */
function reviewPreparation(view: View, task: Task, { now }: LoopContext): Decision {
  if (currentPreparation(view, task) !== undefined) return { transactions: [], recheckAt: now + PREPARATION_POLL_MS };
  return { transactions: [replaceTask(task, withPreparation(task, undefined))], more: true };
}

function drainWithinBudget(
  view: View,
  service: Service,
  task: Task,
  budget: AvailabilityBudget,
  context: LoopContext,
): Decision {
  // During a rebalancing, another task can stand for the slot.
  const isMember = budget.member(task.Slot)?.task.ID === task.ID;
  const obstacle = isMember ? drainObstacle(view, budget, task) : undefined;
  const explained = withDrainError(task, obstacle);
  const recheckAt = context.now + BUDGET_POLL_MS;
  if (obstacle !== undefined)
    return { transactions: explained === task ? [] : [replaceTask(task, explained)], recheckAt };
  const preparing = awaitDrainPreparation(view, service, task, context.now);
  if (preparing !== undefined) return preparing;
  const transaction = allOf(decideReplacement(view, service, explained, context).transactions);
  const stop = stopByChoice(view, { service, slots: isMember ? [task.Slot] : [], transaction }, context.now);
  return { transactions: 'obstacle' in stop ? [] : [stop], recheckAt };
}

/** Decides whether to replace a task that has terminated or must leave its node. */
export function decideReplacement(view: View, service: Service, task: Task, context: LoopContext): Decision {
  const node = task.NodeID === undefined ? undefined : view.get('node', task.NodeID);
  const isTerminated = isTerminal(task.Status.State);
  if (slotRefOf(task).kind === 'node' && !mayRunGlobal(service, node))
    return { transactions: stopTask(task, 'shutdown') };
  // If a replacement fails during its start delay, wait out the delay to avoid a tight loop of failing image pulls.
  const delayedUntil = task.DesiredState === 'ready' ? task.Internal.StartAt : undefined;
  if (isTerminated && delayedUntil !== undefined && context.now < delayedUntil)
    return { transactions: [], recheckAt: delayedUntil };
  const isExcused = isExcusedExit(view, service, task);
  const hasResult = keptCompletion(view, service, tasksInSlot(view, service.ID, slotRefOf(task))) !== undefined;
  if (
    hasResult ||
    hasSuccessor(view, task) ||
    wouldRunTwice(view, service, task) ||
    !(isExcused || shouldRestart(view, service, task))
  )
    return { transactions: stopTask(task, 'shutdown') };
  return { transactions: [replace(view, service, task, { node, isExcused }, context)] };
}

/**
 * Reports whether replacing a task would repeat a scheduled run whose outcome is unknown. The command may even continue
 * on a node that is only cut off, so only a restart policy allows that.
 */
function wouldRunTwice(view: View, service: Service, task: Task): boolean {
  if (service.Internal.Cron === undefined || taskSpec(view, service, task).RestartPolicy !== undefined) return false;
  return !endedOnItsOwn(task) && isAssigned(task) && task.DesiredState !== 'ready';
}

/** Reports whether a task's failure uses up none of its limited restart attempts, because a dependency was not up. */
function isExcusedExit(view: View, service: Service, task: Task): boolean {
  if (task.Status.State !== 'failed' || isJob(service.Spec)) return false;
  const { condition, maxAttempts } = restartPolicy(taskSpec(view, service, task));
  return condition !== 'none' && maxAttempts > 0 && ranWithoutDependency(view, service, task);
}

/** Returns whether a node is deleted, down or drained. SwarmKit calls this an invalid node. */
export function isInvalidNode(node: Node | undefined): boolean {
  return node === undefined || node.Status.State === 'down' || node.Spec.Availability === 'drain';
}

function replace(
  view: View,
  service: Service,
  task: Task,
  { node, isExcused }: { readonly node: Node | undefined; readonly isExcused: boolean },
  context: LoopContext,
): Transaction {
  const drained = node?.Spec.Availability === 'drain';
  const delayMs = drained
    ? 0
    : Math.max(restartPolicy(taskSpec(view, service, task)).delayMs, rejectionBackoffMs(view, task));
  const delay = inheritStartDelay(startDelayFor(view, task, context.now, delayMs), task, context);
  // The first task of a new spec starts with all of its attempts.
  const hasSameSpec = task.Internal.SpecVersion === specVersionOfSlot(service, task.Slot);
  const isRestart = endedOnItsOwn(task) && hasSameSpec && !isExcused;
  const preparation = currentPreparation(view, task);
  const moveTo = preparation?.State === 'done' ? preparation.NodeID : undefined;
  const cause = isChosenDeparture(view, service, task, node) ? 'choice' : 'failure';
  const successor = { slotRef: slotRefOf(task), startDelay: delay, isRestart, moveTo };
  return {
    preconditions: [taskUnchanged(task), specUnchanged(service)],
    changes: stopAndReplace(view, { service, cause, replaced: [task], successor }, context),
  };
}

/**
 * Reports whether a task that worked has to leave its node, because that is drained or no longer suits it. Requests do
 * not wait for a task that can start only when its node is usable again.
 */
function isChosenDeparture(view: View, service: Service, task: Task, node: Node | undefined): boolean {
  const isDrained = node?.Spec.Availability === 'drain' && (isKnownToRun(view, task) || isAwaitedReplacement(task));
  const isEvicted = task.Status.Reason === 'evicted' && runningSince(task) !== undefined;
  if (!isDrained && !isEvicted) return false;
  return !isTiedToData(view, service) || isBesideMove(view, service);
}

/**
 * Shuts down a task that its node has not started, and replaces it. The task has not failed, so the restart policy does
 * not apply, and a rolling update monitors the replacement instead. The replacement does not wait for the node, which
 * may be unable to report that the task has stopped, unless the service is exclusive.
 */
export function replaceUnstarted(
  view: View,
  service: Service,
  task: Task,
  status: Pick<TaskStatus, 'Message' | 'Reason' | 'Err'>,
  context: LoopContext,
): Transaction {
  const State = needsStopReport(service, task) ? task.Status.State : 'shutdown';
  const stopped = withObservedStatus(task, { ...status, State }, context);
  const startDelay = inheritStartDelay(startDelayFor(view, stopped, context.now, 0), task, context);
  const successor = hasSuccessor(view, task) ? undefined : { slotRef: slotRefOf(task), startDelay };
  return {
    preconditions: [taskUnchanged(task), specUnchanged(service)],
    changes: stopAndReplace(view, { service, cause: 'failure', replaced: [stopped], successor }, context),
  };
}

/**
 * Returns a minimum delay for a slot whose task was rejected twice in a row. Without a restart delay, the slot would
 * otherwise fill the Raft log as fast as its node can reject tasks.
 */
function rejectionBackoffMs(view: View, task: Task): number {
  if (task.Status.State !== 'rejected') return 0;
  const before = newestOf(tasksInSlot(view, task.ServiceID, slotRefOf(task)).filter(({ ID }) => ID !== task.ID));
  return before?.Status.State === 'rejected' ? REJECTION_BACKOFF_MS : 0;
}

/** Carries a task's remaining start delay over to its replacement. */
function inheritStartDelay(delay: StartDelay | undefined, task: Task, { now }: LoopContext): StartDelay | undefined {
  const startAt = task.DesiredState === 'ready' ? task.Internal.StartAt : undefined;
  if (startAt === undefined || startAt <= Math.max(now, delay?.startAt ?? now)) return delay;
  return { ...delay, startAt };
}

/** Returns whether an earlier job task in this slot completed after it was asked to stop. That completion counts. */
function isAlreadyCompleted(view: View, service: Service, task: Task): boolean {
  return isJob(service.Spec) && findCompletion(service, tasksInSlot(view, service.ID, slotRefOf(task))) !== undefined;
}

/** An exclusive task can wait for any task of its slot and for that task's node, so it checks at this interval. */
const FENCING_POLL_MS = 500;
/** The service is down during this wait, which normally takes less than a second. */
const SNAPSHOT_POLL_MS = 100;

function startDelayedTask(view: View, service: Service, task: Task, { now }: LoopContext): Decision {
  if (task.DesiredState !== 'ready' || service.Internal.Run !== undefined) return settled;
  const delayState = checkStartDelay(view, task, now);
  if (!delayState.due) return { transactions: [], recheckAt: delayState.until };
  if (awaitsPreReleaseSnapshot(view, service, task)) return { transactions: [], recheckAt: now + SNAPSHOT_POLL_MS };
  if (isAlreadyCompleted(view, service, task)) return { transactions: stopTask(task, 'shutdown') };
  const obstacles = findUnfencedTasks(view, service, task);
  if (obstacles.some(({ stoppedBy = Number.POSITIVE_INFINITY }) => now < stoppedBy))
    return { transactions: [], recheckAt: now + FENCING_POLL_MS };
  const start = replaceTask(task, withDesiredState(task, desiredStateAfterStart(service)));
  const { downNode } = delayState;
  if (downNode === undefined) return { transactions: [start] };
  // If the node returns before this commits, it still runs the previous task, and the new one must wait for it.
  return { transactions: [withPrecondition(start, unchanged('node', downNode))] };
}

/**
 * Returns whether an outdated task of a global service may be replaced on this node. On a node with a condition, the
 * replacement would stay pending and block the update of the other nodes.
 */
export function mayUpdateGlobal(view: View, service: Service, node: Node | undefined): boolean {
  if (node === undefined || !mayRunGlobal(service, node)) return false;
  const usesDataPath =
    (service.Spec.TaskTemplate?.Networks?.length ?? 0) > 0 || (service.Endpoint?.VirtualIPs?.length ?? 0) > 0;
  if (blockingConditions(node, { usesDataPath }).length === 0) return true;
  return blockingConditions(node, { usesDataPath, tolerated: cachedToleratedConditions(view) }).length === 0;
}
