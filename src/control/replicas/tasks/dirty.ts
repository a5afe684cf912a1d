import {
  canKeepTask,
  type Service,
  specVersionOfSlot,
  type Task,
  type TaskTemplate,
  type TemplateDifference,
  templateDifference,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isAssigned } from './slot.ts';

/** Caches template comparisons. Templates are immutable, so each pair is compared only once. */
const comparisonCache = new WeakMap<
  TaskTemplate,
  { readonly current: TaskTemplate; readonly difference: TemplateDifference }
>();

/**
 * Reports whether a task must be replaced because its task template or endpoint spec differs from the spec that its slot
 * must run. Outside of a canary, that is the service's current spec.
 *
 * A placement change counts only if the task's node does not meet the new constraints. Changes to replicas, update
 * settings and labels other than `ruche.api.role` never count.
 */
export function isDirty(view: View, service: Service, task: Task): boolean {
  return differsFrom(view, service, task, specVersionOfSlot(service, task.Slot));
}

/** Like `isDirty`, but it also counts the stable tasks beside a canary, which are replaced only after a promotion. */
export function isOutdated(view: View, service: Service, task: Task): boolean {
  return differsFrom(view, service, task, service.Internal.SpecVersion);
}

function differsFrom(view: View, service: Service, task: Task, specVersion: number): boolean {
  if (task.Internal.SpecVersion === specVersion) return false;
  if (service.Internal.SkippedRun === 'keeps-tasks' && task.Status.State === 'complete') return false;
  const old = view.template(service.ID, task.Internal.SpecVersion);
  const current = view.template(service.ID, specVersion);
  if (old === undefined || current === undefined) return true;
  // A global task has a node from the start, but its old placement may be the reason why it is still pending.
  const node = task.NodeID === undefined || !isAssigned(task) ? undefined : view.get('node', task.NodeID);
  return !canKeepTask(compare(old, current), current, node);
}

function compare(old: TaskTemplate, current: TaskTemplate): TemplateDifference {
  const cached = comparisonCache.get(old);
  if (cached?.current === current) return cached.difference;
  const difference = templateDifference(old, current);
  comparisonCache.set(old, { current, difference });
  return difference;
}
