import { effectiveTaskSpec, preStopTimeoutMs, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isLive } from './slot.ts';

/** Reports whether a task is to stop, but keeps its name and its traffic, because its `pre_stop` hooks have not ended. */
export function awaitsPreStop(view: View, task: Task): boolean {
  const { Status, ServiceID, Internal, JobIteration } = task;
  if (isLive(task) || Status.State !== 'running' || Status.IsFailing || JobIteration !== undefined) return false;
  const container = effectiveTaskSpec(view.template(ServiceID, Internal.SpecVersion)).ContainerSpec;
  return preStopTimeoutMs(container) > 0 && Status.Reason !== 'pre-stop-ended';
}
