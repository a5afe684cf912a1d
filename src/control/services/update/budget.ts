/** Updates of services with an availability budget. */
import { maxUnavailable, nameOf, type Service } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import type { AvailabilityBudget } from '../../replicas/budget/index.ts';
import { decideReplacement, isOnDrained, withDrainError } from '../../replicas/restart/index.ts';
import { isLive, isPrimary, isRolling, type SlotKey, slotKeyOf } from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { allOf, putIfUnchanged } from '../../runtime/writes.ts';
import type { Rollout } from './rollout.ts';
import { isSpecProcessed } from './status.ts';

/** At most one field is set. With neither, the update is done, or waits for its own new tasks. */
interface NextSlot {
  readonly key?: SlotKey;
  readonly obstacle?: string;
}

/**
 * Chooses the slot to replace next. The primary goes last, so that its role moves only once. A member that waits for its node
 * is left alone, because its new task could only miss the deadline.
 */
export function chooseNextSlot(view: View, service: Service, rollout: Rollout, budget: AvailabilityBudget): NextSlot {
  const members = new Map(budget.members.map((member) => [slotKeyOf(member.task), member]));
  const ended = [...rollout.waiting].find((key) => !members.has(key));
  if (ended !== undefined) return { key: ended };

  const waiting = budget.members.filter(({ task }) => rollout.waiting.has(slotKeyOf(task)));
  const present = waiting.filter(({ state }) => state !== 'absent');
  const standbys = present.filter(({ task }) => !isPrimary(view, task));
  const isStarting = [...rollout.progress.starting].some((key) => members.get(key)?.task.Status.Err === undefined);
  const isBusy = isStarting || budget.members.some(({ state }) => state === 'monitored');
  // A member that does not work goes first, even the primary, because it would block the others forever.
  const mayGoFirst = present.filter(({ state }) => state === 'broken' || state === 'recovering');
  const candidates = [...mayGoFirst, ...(standbys.length > 0 || isBusy ? standbys : present)];
  const next = candidates.find(({ task }) => isForced(service) || budget.obstacle([task.Slot]) === undefined);
  if (next !== undefined) return { key: slotKeyOf(next.task) };

  const [first] = candidates;
  const obstacle = first === undefined ? waiting[0]?.description : budget.obstacle([first.task.Slot]);
  return isBusy || obstacle === undefined ? {} : { obstacle };
}

/** Reports whether a user has exempted the service's current update from its obstacles. */
export function isForced(service: Service): boolean {
  return isSpecProcessed(service) && service.Internal.Rollout?.IsForced === true;
}

/** Returns why the budget or a disconnected node holds the service's update back, as the update loop has last recorded it. */
export function updateObstacle(service: Service): string | undefined {
  return isRolling(service) ? service.UpdateStatus?.Reason?.Blocked?.Cause : undefined;
}

/** Returns the write that sets or clears the obstacle in the update's status, if it has changed. */
export function recordObstacle(service: Service, Cause: string | undefined): Transaction | undefined {
  const status = service.UpdateStatus;
  if (status === undefined || Cause === updateObstacle(service)) return undefined;
  const { Blocked, ...reason } = status.Reason ?? {};
  const FormerMessage = Blocked?.FormerMessage ?? status.Message;
  const explanation =
    Cause === undefined
      ? { Message: FormerMessage, Reason: reason }
      : {
          Message: `${FormerMessage}, but waiting: ${Cause}`,
          Reason: { ...reason, Blocked: { Cause, FormerMessage } },
        };
  return putIfUnchanged('service', { ...service, UpdateStatus: { ...status, ...explanation } });
}

/**
 * Decides a user's request to override the budget. It stops the service's tasks on drained nodes, and exempts the rest of a
 * blocked update. Later operations keep to the budget again.
 *
 * @throws {RucheError} `rollout-not-blocked`
 */
export function budgetOverride(view: View, service: Service, context: LoopContext): Transaction {
  const members = maxUnavailable(service.Spec) === undefined ? [] : [...view.tasksOfService(service.ID)];
  const drained = members.filter((task) => isLive(task) && isOnDrained(view, task));
  const parts = drained.flatMap(
    (task) => decideReplacement(view, service, withDrainError(task, undefined), context).transactions,
  );
  const { Rollout } = service.Internal;
  if (Rollout !== undefined && updateObstacle(service) !== undefined)
    parts.push(
      putIfUnchanged('service', {
        ...service,
        Internal: { ...service.Internal, Rollout: { ...Rollout, IsForced: true } },
      }),
    );
  if (parts.length === 0) throw controlError('rollout-not-blocked', { service: nameOf('service', service) });
  return allOf(parts);
}
