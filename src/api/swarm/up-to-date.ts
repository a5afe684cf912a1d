import { isOfRun } from '../../control/tasks/index.ts';
import { isDirty } from '../../control/update/index.ts';
import type { Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

/** Whether a task runs what its service asks for now, in a job's present run; what the CLI waits for when it says "converged". */
export function isUpToDate(view: View, task: Task): boolean {
  const service = view.get('service', task.ServiceID);
  return service !== undefined && isOfRun(service, task) && !isDirty(view, service, task);
}
