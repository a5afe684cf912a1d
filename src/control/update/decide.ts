import type { Instant } from '../../base/index.ts';
import type { Service } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import { isDirty, isLive, parseSlotKey, tasksOfPlace } from '../tasks/index.ts';
import { type Decision, earliest, MAX_CHANGES_PER_ACT, settled } from '../runtime/worklist.ts';
import { bearsAll, isNoted, reactTo, reactToLate, takeFailures } from './failure.ts';
import type { Pace } from './progress.ts';
import { finishSlot, replaceSlot, rolloutPolicy } from './replace-slot.ts';
import type { Rollout } from './rollout.ts';
import { begin, complete, isRolling, isTakenUp, skip } from './status.ts';

/** Added to a delay that is longer than the monitor period, ms, as Swarm: the last task is watched a little longer than the delay. */
const WATCH_BEYOND_DELAY_MS = 1_000;

/**
 * The next step of a service's roll-out: react to failures, finish hand-overs, replace as many slots as the parallelism leaves
 * room for, and complete it when the last new task was watched for the monitor period.
 */
export function decideUpdate(view: View, service: Service, rollout: Rollout, context: LoopContext): Decision {
  const reaction = isRolling(service) ? reactTo(service, takeFailures(view, service, rollout), context) : undefined;
  rollout.refresh(view, service, context.committed ?? view);
  if (reaction !== undefined) return { transactions: [reaction], more: true };
  const dirty = rollout.waiting.size + rollout.handovers.size;
  const begun = isRolling(service) && isTakenUp(service);
  const isOver = !isRolling(service) && isTakenUp(service) && service.UpdateStatus !== undefined;
  if (isOver && rollout.waiting.size === 0) return { transactions: finishSlots(view, service, rollout) };
  if (!begun && dirty > 0) {
    const slots = [...finishSlots(view, service, rollout), ...replaceSlots(view, service, rollout, dirty, context)];
    return { transactions: [begin(service, dirty, context), ...slots] };
  }
  if (!isRolling(service))
    return rollout.behind.size > 0 && !isTakenUp(service) ? { transactions: [skip(service)] } : settled;
  const { pace } = rollout;
  const late = reactToLate(
    service,
    pace.late(context.now, (task) => isNoted(service, task)),
    context,
  );
  if (late !== undefined) return { transactions: [late], more: true };
  const delayed = pace.release(context.now);
  const slots = service.Internal.Rollout?.Slots ?? dirty;
  const transactions = [
    ...finishSlots(view, service, rollout),
    ...replaceSlots(view, service, rollout, slots, context),
  ];
  const open = rollout.waiting.size + (bearsAll(service) ? 0 : rollout.unwatched.size);
  if (transactions.length > 0 || open > 0) return { transactions, again: earliest(delayed, pace.nextDue) };
  const completeAt = endOfWatch(service, pace);
  if (completeAt === undefined || context.now < completeAt)
    return { transactions, again: earliest(delayed, completeAt, pace.nextDue) };
  return { transactions: [complete(service, context)] };
}

/**
 * What a roll-out that is paused still does: it ends the hand-overs that it began. A new task that came to run after all takes its
 * slot over; otherwise both would be restarted for ever.
 */
export function finishHandovers(view: View, service: Service, rollout: Rollout, committed: View): Decision {
  rollout.refresh(view, service, committed);
  return { transactions: finishSlots(view, service, rollout) };
}

function finishSlots(view: View, service: Service, rollout: Rollout): Transaction[] {
  const transactions: Transaction[] = [];
  for (const key of rollout.takeNews()) {
    const { place } = parseSlotKey(key);
    const live = tasksOfPlace(view, service.ID, place).filter(isLive);
    transactions.push(...finishSlot(service, live, (task) => !isDirty(view, service, task)));
  }
  return transactions;
}

function replaceSlots(
  view: View,
  service: Service,
  rollout: Rollout,
  slots: number,
  context: LoopContext,
): Transaction[] {
  const { parallelism, order } = rolloutPolicy(service);
  const allowed = parallelism === 0 ? Math.max(slots, rollout.waiting.size) : parallelism;
  const transactions: Transaction[] = [];
  let changes = 0;
  for (const key of rollout.waiting) {
    if (rollout.pace.active >= allowed || changes >= MAX_CHANGES_PER_ACT) break;
    const { place } = parseSlotKey(key);
    const tasks = tasksOfPlace(view, service.ID, place);
    const transaction = replaceSlot(view, { service, place, tasks, order }, context);
    transactions.push(transaction);
    changes += transaction.changes.length;
    // Its new task is seen in the next act, and the slot read again; until then it takes its share of the parallelism.
    rollout.pace.begin(key);
    rollout.touch(key);
  }
  return transactions;
}

/** When the roll-out is over: `undefined` while a new task has not run yet. */
function endOfWatch(service: Service, { isTrying, lastReachedAt }: Pace): Instant | undefined {
  if (isTrying) return undefined;
  const { delayMs, monitorMs, failureAction } = rolloutPolicy(service);
  if (lastReachedAt === undefined) return Number.NEGATIVE_INFINITY;
  if (failureAction === 'continue') return lastReachedAt;
  return lastReachedAt + (delayMs >= monitorMs ? delayMs + WATCH_BEYOND_DELAY_MS : monitorMs);
}
