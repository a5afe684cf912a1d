import { drainPolicy, type Service, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';

/** All tasks of a slot, or of a node's place in a global service. */
export function tasksOfPlace(view: View, task: Task): readonly Task[] {
  if (hasSlot(task)) return [...view.tasksOfSlot(task.ServiceID, task.Slot)];
  if (task.NodeID === undefined) return [task];
  return [...view.tasksOfNode(task.NodeID)].filter(({ ServiceID, Slot }) => ServiceID === task.ServiceID && Slot === 0);
}

export function placeText(view: View, task: Task): string {
  const name = view.get('service', task.ServiceID)?.Spec.Name ?? task.ServiceID;
  return `${name}.${hasSlot(task) ? task.Slot : task.NodeID}`;
}

/** Whether the task's place is a number; else it is its node. */
export function hasSlot({ Internal, Slot }: Task): boolean {
  return Slot > 0 || Internal.HasSlot === true;
}

/** Whether a hand-over may begin before the old task has stopped: by the spec or by the one before it. */
export function mayStartFirst({ Spec, PreviousSpec }: Service): boolean {
  if (drainPolicy(Spec).order === 'start-first') return true;
  return [Spec.UpdateConfig, Spec.RollbackConfig, PreviousSpec?.UpdateConfig, PreviousSpec?.RollbackConfig].some(
    (config) => config?.Order === 'start-first',
  );
}
