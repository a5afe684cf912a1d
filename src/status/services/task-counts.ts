import { isInCurrentIteration, isKnownToRun } from '../../control/replicas/tasks/index.ts';
import {
  activeRuns,
  desiredSlots,
  maxConcurrent,
  type Service,
  serviceModeKind,
  type Task,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';

export interface ServiceStatus {
  readonly RunningTasks: number;
  readonly DesiredTasks: number;
  readonly CompletedTasks: number;
}

/** Returns the task counts for `GET /services?status=true`. Only the tasks of a job are read. */
export function serviceStatus(view: View, service: Service): ServiceStatus {
  if (service.JobStatus !== undefined) return jobStatus(view, service, service.JobStatus.JobIteration.Index);
  const { running, desiredRunning, complete } = view.taskTotals(service.ID);
  // A global service has no replica count, so its desired count is the number of tasks that should run.
  const DesiredTasks = serviceModeKind(service.Spec) === 'global' ? desiredRunning : desiredSlots(service);
  return { RunningTasks: running, DesiredTasks, CompletedTasks: complete };
}

/** Counts the tasks of a job's current iteration. */
function jobStatus(view: View, service: Service, iteration: number): ServiceStatus {
  let RunningTasks = 0;
  let incomplete = 0;
  // A slot can complete twice if its first task was presumed lost and replaced. That counts as one completion.
  const completed = new Set<string | number | undefined>();
  for (const task of view.tasksOfService(service.ID)) {
    if (isKnownToRun(view, task) && isInCurrentIteration(service, task)) RunningTasks += 1;
    if (task.JobIteration?.Index !== iteration) continue;
    if (task.Status.State === 'complete') completed.add(jobSlotKey(task));
    else if (task.DesiredState === 'complete') incomplete += 1;
  }
  const { Cron } = service.Internal;
  const runs = Cron === undefined ? 1 : activeRuns(Cron).length;
  const DesiredTasks = serviceModeKind(service.Spec) === 'global-job' ? incomplete : runs * maxConcurrent(service.Spec);
  return { RunningTasks, DesiredTasks, CompletedTasks: completed.size };
}

function jobSlotKey({ Internal, NodeID, Slot }: Task): string | number | undefined {
  return Internal.HasSlot === true ? Slot : NodeID;
}
