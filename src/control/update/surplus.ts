/**
 * Lets an update proceed when the service has more replicas than the cluster or a network can hold.
 *
 * Some slots of such a service are always pending. The place that an old task frees can go to any of them, so the new
 * task of the same slot may never start. The update tolerates as many pending slots as there were when it started.
 */

import type { Service } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isLive, parseSlotKey, type SlotKey, tasksInSlot } from '../tasks/index.ts';
import { isBlockedBy } from './fallback.ts';
import type { Rollout } from './rollout.ts';

/** Reports whether the slot may be replaced although pending new tasks have used up the parallelism. */
export function mayPassSurplus(view: View, service: Service, rollout: Rollout, key: SlotKey, allowed: number): boolean {
  const surplus = service.Internal.Rollout?.Surplus ?? 0;
  if (surplus === 0) return false;
  const pending = pendingNewTasks(rollout);
  const lost = Math.max(0, rollout.unavailable.size - surplus);
  const [first] = pending;
  if (first === undefined || rollout.progress.active - pending.length + lost >= allowed) return false;
  if (rollout.unassigned.has(key)) return true;
  // The old task stays if the new spec cannot be placed for another reason, such as a wrong constraint.
  return isBlockedBy(view, first, tasksInSlot(view, service.ID, parseSlotKey(key).slotRef).filter(isLive));
}

/** Reports whether the update must still wait for a new task to start. */
export function hasStartingTasks(service: Service, rollout: Rollout): boolean {
  const { starting, lastSettledAt } = rollout.progress;
  if (starting.size === 0) return false;
  // The new spec is unproven until one of its tasks has started.
  if (lastSettledAt === undefined || rollout.unavailable.size > (service.Internal.Rollout?.Surplus ?? 0)) return true;
  return pendingNewTasks(rollout).length < starting.size;
}

function pendingNewTasks({ unplaced, progress }: Rollout) {
  return [...unplaced].flatMap(([key, task]) => (progress.starting.has(key) ? [task] : []));
}
