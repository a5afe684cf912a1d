import type { Instant } from '../../../base/index.ts';
import type { Service } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { AvailabilityBudget, BUDGET_POLL_MS, stopByChoice } from '../../replicas/budget/index.ts';
import {
  awaitsSecondCopy,
  currentVersion,
  isDirty,
  isLive,
  isRolling,
  parseSlotKey,
  type SlotKey,
  tasksInSlot,
} from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { type Decision, earliest, MAX_CHANGES_PER_PASS, settled } from '../../runtime/worklist.ts';
import { chooseNextSlot, isForced, recordObstacle } from './budget.ts';
import { awaitsStableReplica, decideCanary } from './canary.ts';
import { disconnectionWait } from './disconnection.ts';
import {
  collectFailures,
  handleFailures,
  handleOverdueTasks,
  isFailureRecorded,
  toleratesAllFailures,
} from './failure.ts';
import { busySlots } from './one-then-all.ts';
import { finishSlot, nextReplacementStep, rolloutPolicy } from './replace-slot.ts';
import type { Rollout } from './rollout.ts';
import { completeRollout, isSpecProcessed, skipRollout, startRollout } from './status.ts';
import { hasStartingTasks, mayPassSurplus } from './surplus.ts';

/**
 * If the update delay is at least as long as the monitor period, the last task is monitored for the delay plus this
 * many milliseconds, as in Docker Swarm.
 */
const MONITOR_MARGIN_MS = 1_000;

/** The interval at which a slowed update checks whether the managers have caught up, in milliseconds. */
const SLOWDOWN_POLL_MS = 5_000;

/** The interval at which an update checks whether the node of another service has returned, in milliseconds. */
const RECONNECT_POLL_MS = 1_000;

/**
 * Decides the next step of a rolling update. It handles failures, resolves slots with overlapping tasks, and replaces
 * as many slots as the parallelism allows. The update completes after the last new task has been monitored for the
 * monitor period.
 */
export function decideUpdate(view: View, service: Service, rollout: Rollout, context: LoopContext): Decision {
  const failureResponse = isRolling(service)
    ? handleFailures(view, service, collectFailures(view, service, rollout), context)
    : undefined;
  rollout.refresh(view, service, context.committed ?? view);
  if (failureResponse !== undefined) return { transactions: [failureResponse], more: true };
  const dirty = rollout.waiting.size + rollout.overlapping.size;
  const hasStarted = isRolling(service) && isSpecProcessed(service);
  const hasEnded = !isRolling(service) && isSpecProcessed(service) && service.UpdateStatus !== undefined;
  if (hasEnded && rollout.waiting.size === 0) return { transactions: finishSlots(view, service, rollout, context.now) };
  const { Canary } = service.Internal;
  const budget = AvailabilityBudget.of(view, service, context.now);
  // A canary must reach its wait again after a write that replaces no task.
  if (!hasStarted && (dirty > 0 || Canary !== undefined)) {
    const slots = finishSlots(view, service, rollout, context.now);
    if (disconnectionWait(view, service, dirty) === undefined)
      slots.push(...replaceSlots(view, service, rollout, { slots: dirty, budget }, context));
    return { transactions: [startRollout(service, dirty, rollout.unassigned.size, context), ...slots] };
  }
  if (!isRolling(service))
    return rollout.outdated.size > 0 && !isSpecProcessed(service) ? { transactions: [skipRollout(service)] } : settled;
  return continueUpdate(view, service, rollout, { dirty, budget }, context);
}

/** Decides the next step of an update that has started. `dirty` is the number of slots that still have an old task. */
function continueUpdate(
  view: View,
  service: Service,
  rollout: Rollout,
  { dirty, budget }: { readonly dirty: number; readonly budget: AvailabilityBudget | undefined },
  context: LoopContext,
): Decision {
  const wait = disconnectionWait(view, service, dirty);
  if (wait !== undefined) {
    const write = recordObstacle(service, wait.obstacle);
    return { transactions: write === undefined ? [] : [write], recheckAt: context.now + RECONNECT_POLL_MS };
  }
  const { Canary } = service.Internal;
  const { progress } = rollout;
  const deadlineResponse = handleOverdueTasks(
    view,
    service,
    progress.overdueTasks(context.now, (task) => isFailureRecorded(service, task)),
    context,
  );
  if (deadlineResponse !== undefined) return { transactions: [deadlineResponse], more: true };
  const nextReleaseAt = progress.release(context.now);
  const explanation = recordObstacle(service, budget && chooseNextSlot(view, service, rollout, budget).obstacle);
  if (explanation !== undefined) return { transactions: [explanation], more: true };
  const pollAt = earliest(budget && context.now + BUDGET_POLL_MS, slowdownPollAt(context));
  const slots = service.Internal.Rollout?.Slots ?? dirty;
  const transactions = [
    ...finishSlots(view, service, rollout, context.now),
    ...replaceSlots(view, service, rollout, { slots, budget }, context),
  ];
  const unfinished = rollout.waiting.size + (toleratesAllFailures(service) ? 0 : rollout.unmonitored.size);
  if (transactions.length > 0 || unfinished > 0 || keepsOldTasks(view, service, rollout, context.now))
    return {
      transactions,
      recheckAt: earliest(nextReleaseAt, progress.nextDeadline, rollout.preparationDeadline, pollAt),
    };
  const completeAt = monitorEndTime(service, rollout);
  if (completeAt === undefined || context.now < completeAt)
    return { transactions, recheckAt: earliest(nextReleaseAt, completeAt, progress.nextDeadline) };
  if (Canary !== undefined) return decideCanary(view, service, Canary, context.now);
  return { transactions: [completeRollout(service, context)] };
}

/**
 * Resolves slots with overlapping tasks while an update is paused. A new task that eventually runs takes over its slot.
 * Otherwise both tasks would be restarted indefinitely.
 */
export function resolveOverlaps(view: View, service: Service, rollout: Rollout, context: LoopContext): Decision {
  rollout.refresh(view, service, context.committed ?? view);
  return { transactions: finishSlots(view, service, rollout, context.now) };
}

function slowdownPollAt({ now, rolloutSlowdown = 1 }: LoopContext): Instant | undefined {
  return rolloutSlowdown > 1 ? now + SLOWDOWN_POLL_MS : undefined;
}

/** Reports whether old tasks must keep running beside their replacements, because only one manager has the new image. */
export function keepsOldTasks(view: View, service: Service, rollout: Rollout, now: Instant): boolean {
  return rollout.overlapping.size > 0 && awaitsSecondCopy(view, currentVersion(service), now);
}

function finishSlots(view: View, service: Service, rollout: Rollout, now: Instant): Transaction[] {
  if (keepsOldTasks(view, service, rollout, now)) return [];
  const transactions: Transaction[] = [];
  for (const key of rollout.takeChangedOverlaps()) {
    const { slotRef } = parseSlotKey(key);
    const live = tasksInSlot(view, service.ID, slotRef).filter(isLive);
    transactions.push(...finishSlot(service, live, (task) => !isDirty(view, service, task)));
  }
  return transactions;
}

function replaceSlots(
  view: View,
  service: Service,
  rollout: Rollout,
  { slots, budget }: { readonly slots: number; readonly budget: AvailabilityBudget | undefined },
  context: LoopContext,
): Transaction[] {
  if (awaitsStableReplica(view, service) || keepsOldTasks(view, service, rollout, context.now)) return [];
  const { parallelism } = rolloutPolicy(service);
  // An update with unlimited parallelism is never slowed, because its versions may be unable to run side by side.
  const slowed = parallelism >= slots ? parallelism : Math.ceil(parallelism / (context.rolloutSlowdown ?? 1));
  const allowed = parallelism === 0 ? Math.max(slots, rollout.waiting.size) : slowed;
  const transactions: Transaction[] = [];
  let changes = 0;
  const keys =
    budget === undefined
      ? rollout.nextSlots(context.now, allowed >= slots)
      : [chooseNextSlot(view, service, rollout, budget).key];
  for (const key of keys) {
    if (key === undefined || changes >= MAX_CHANGES_PER_PASS) break;
    const available = budget !== undefined || rollout.hasBegun(key) ? allowed : allowed - rollout.preparing.size;
    const isFull = busySlots(service, rollout, context) >= available;
    if (isFull && !mayPassSurplus(view, service, rollout, key, available)) break;
    const writes = advanceSlot(view, service, rollout, key, context);
    if (writes === undefined) break;
    transactions.push(...writes);
    changes += writes.reduce((sum, write) => sum + write.changes.length, 0);
    // The slot counts against the parallelism until the next pass sees these writes, and reads the slot again.
    if (writes.length > 0) rollout.markDirty(key);
  }
  return transactions;
}

/** Takes the next step in a waiting slot. Returns `undefined` if the availability budget does not allow that. */
function advanceSlot(
  view: View,
  service: Service,
  rollout: Rollout,
  key: SlotKey,
  context: LoopContext,
): readonly Transaction[] | undefined {
  const { slotRef } = parseSlotKey(key);
  const tasks = tasksInSlot(view, service.ID, slotRef);
  // An old task without a node serves no traffic, and it would compete with its replacement for a place.
  const order = rollout.unassigned.has(key) ? 'stop-first' : rolloutPolicy(service).order;
  const step = nextReplacementStep(view, { service, slotRef, tasks, order }, context);
  if (step.kind === 'prepare') {
    if (!rollout.preparing.has(key)) rollout.preparing.set(key, Number.POSITIVE_INFINITY);
    return step.transactions;
  }
  const slots = slotRef.kind === 'slot' && step.kind === 'replace' ? [slotRef.slot] : [];
  const request = { service, slots, transaction: step.transaction, isForced: isForced(service) };
  const stop = stopByChoice(view, request, context.now);
  if ('obstacle' in stop) return undefined;
  rollout.progress.activate(key);
  return [stop];
}

/** Returns the time at which the update can complete, or `undefined` while a new task has not started yet. */
function monitorEndTime(service: Service, rollout: Rollout): Instant | undefined {
  if (hasStartingTasks(service, rollout)) return undefined;
  const { lastSettledAt } = rollout.progress;
  const { delayMs, monitorMs, failureAction } = rolloutPolicy(service);
  if (lastSettledAt === undefined) return Number.NEGATIVE_INFINITY;
  if (failureAction === 'continue') return lastSettledAt;
  return lastSettledAt + (delayMs >= monitorMs ? delayMs + MONITOR_MARGIN_MS : monitorMs);
}
