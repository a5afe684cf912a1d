import { drainPolicy, isExclusive, type Service, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { paramsOf } from '../workload/service-spec.ts';

/** Returns all tasks in the same slot. For a global service, the slot is the node. */
export function tasksInSameSlot(view: View, task: Task): readonly Task[] {
  if (hasSlot(task)) return [...view.tasksOfSlot(task.ServiceID, task.Slot)];
  if (task.NodeID === undefined) return [task];
  return [...view.tasksOfNode(task.NodeID)].filter(({ ServiceID, Slot }) => ServiceID === task.ServiceID && Slot === 0);
}

export function slotName(view: View, task: Task): string {
  const name = view.get('service', task.ServiceID)?.Spec.Name ?? task.ServiceID;
  return `${name}.${hasSlot(task) ? task.Slot : task.NodeID}`;
}

/** Returns whether the task has a numbered slot. Otherwise its node identifies the slot. */
export function hasSlot({ Internal, Slot }: Task): boolean {
  return Slot > 0 || Internal.HasSlot === true;
}

/**
 * Returns whether a replacement may start before the old task has stopped, according to the current or the previous
 * spec.
 */
export function mayStartFirst({ Spec, PreviousSpec, Internal }: Service): boolean {
  if (Internal.Rebalance !== undefined || drainPolicy(Spec).order === 'start-first') return true;
  return [Spec.UpdateConfig, Spec.RollbackConfig, PreviousSpec?.UpdateConfig, PreviousSpec?.RollbackConfig].some(
    (config) => config?.Order === 'start-first',
  );
}

/** Reports whether the slot of a task must never have two running containers. */
export function isFenced(view: View, { ServiceID }: Task): boolean {
  const { Spec = {} } = view.get('service', ServiceID) ?? {};
  return isExclusive(Spec.Labels) || paramsOf(Spec).networkVolume === true;
}
