/**
 * Lets an update finish although some of the service's tasks have no room to run.
 *
 * Suppose that a service has five replicas, the cluster has room for three, and the parallelism is one. Two slots are
 * pending when the update starts, and that number is stored as its surplus. The update stops the old task of slot 1,
 * but the scheduler may give the free place to slot 4. The new task of slot 1 then stays pending, and an update that
 * waited for it would never end. Three tasks still run, so nothing is lost, and the update moves on to slot 2.
 *
 * The rule is that pending new tasks do not count against the parallelism. The slots that have no running task count
 * instead, as far as they exceed the surplus. The surplus of a global service is the number of nodes without room.
 */

import type { Service } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isLive, parseSlotKey, type SlotKey, tasksInSlot } from '../../replicas/tasks/index.ts';
import { isBlockedBy } from './fallback.ts';
import type { Rollout } from './rollout.ts';

/** Reports whether the slot may be replaced although pending new tasks have used up the parallelism. */
export function mayPassSurplus(view: View, service: Service, rollout: Rollout, key: SlotKey, allowed: number): boolean {
  if (service.Internal.Rollout?.Surplus === undefined) return false;
  const pending = pendingNewTasks(rollout);
  const [first] = pending;
  const inProgress = rollout.progress.active - pending.length + lostSlots(service, rollout);
  if (first === undefined || inProgress >= allowed) return false;
  // The slots of a global service do not compete for a place, and an unassigned slot has no task to lose.
  if (rollout.isGlobal || rollout.unassigned.has(key)) return true;
  // The old task stays if the new spec cannot be placed for another reason, such as a wrong constraint.
  return isBlockedBy(view, first, tasksInSlot(view, service.ID, parseSlotKey(key).slotRef).filter(isLive));
}

/** Reports whether the update must still wait for a new task to start. */
export function hasStartingTasks(service: Service, rollout: Rollout): boolean {
  const { starting, lastSettledAt } = rollout.progress;
  if (starting.size === 0) return false;
  // The new spec is unproven until one of its tasks has started. A global update may have had only full nodes to visit.
  const isUnproven = lastSettledAt === undefined && !rollout.isGlobal;
  if (isUnproven || lostSlots(service, rollout) > 0) return true;
  return pendingNewTasks(rollout).length < starting.size;
}

/** Returns how many more slots are out of service than when the update started. */
function lostSlots(service: Service, { isGlobal, unassigned, unavailable }: Rollout): number {
  // An assigned global task has not taken the place of another slot, so it only counts as being in progress.
  return Math.max(0, (isGlobal ? unassigned : unavailable).size - (service.Internal.Rollout?.Surplus ?? 0));
}

/** Returns the new tasks that the update waits for and that cannot be allocated or scheduled. */
function pendingNewTasks({ unplaced, progress }: Rollout) {
  return [...unplaced].flatMap(([key, task]) => (progress.starting.has(key) ? [task] : []));
}
