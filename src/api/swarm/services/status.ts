import { isKnownToRun } from '../../../control/tasks/index.ts';
import type { Service, Task } from '../../../model/index.ts';
import { desiredReplicas, maxConcurrent, serviceModeKind } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

export interface ServiceStatus {
  readonly RunningTasks: number;
  readonly DesiredTasks: number;
  readonly CompletedTasks: number;
}

/** Computes the task counts for `GET /services?status=true`, in one pass over the service's tasks. */
export function serviceStatus(view: View, service: Service): ServiceStatus {
  const iteration = service.JobStatus?.JobIteration.Index;
  let RunningTasks = 0;
  let desired = 0;
  // A slot can complete twice if its first task was presumed lost and replaced. That counts as one completion.
  const completed = new Set<string | number | undefined>();
  for (const task of view.tasksOfService(service.ID)) {
    // Jobs count only the tasks of their current iteration.
    if (iteration !== undefined && task.JobIteration?.Index !== iteration) continue;
    if (isKnownToRun(view, task)) RunningTasks += 1;
    if (task.Status.State === 'complete') completed.add(iteration === undefined ? task.ID : jobSlotKey(task));
    if (isDesired(service, task)) desired += 1;
  }
  return { RunningTasks, DesiredTasks: desiredTasks(service, desired), CompletedTasks: completed.size };
}

function jobSlotKey({ Internal, NodeID, Slot }: Task): string | number | undefined {
  return Internal.HasSlot === true ? Slot : NodeID;
}

function desiredTasks(service: Service, desired: number): number {
  switch (serviceModeKind(service.Spec)) {
    case 'replicated':
      return desiredReplicas(service.Spec);
    case 'replicated-job':
      return maxConcurrent(service.Spec);
    default:
      return desired;
  }
}

/** Global services have no replica count, so their desired count is the number of tasks that should run. */
function isDesired(service: Service, task: Task): boolean {
  if (serviceModeKind(service.Spec) === 'global-job') {
    return task.DesiredState === 'complete' && task.Status.State !== 'complete';
  }
  return task.DesiredState === 'running';
}
