import { describeKill, runningSince, type Service, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

export interface Kill {
  readonly task: Task;
  readonly description: string;
}

/** Returns the task of a service that was stopped last, if it had to be killed. It reads all tasks of the service. */
export function findLastKill(view: View, { ID }: Service): Kill | undefined {
  const stopped = [...view.tasksOfService(ID)].filter(
    (task) => task.Status.State === 'shutdown' && runningSince(task) !== undefined,
  );
  const newestVersion = stopped.reduce((newest, { Internal }) => Math.max(newest, Internal.SpecVersion), 0);
  // One update can stop many tasks, of which only a busy one has to be killed.
  const killed = stopped.filter(
    ({ Internal, Status }) => Internal.SpecVersion === newestVersion && Status.Reason === 'killed',
  );
  const [task] = killed.sort((a, b) => b.Internal.AppliedAt - a.Internal.AppliedAt);
  const description = task && describeKill(task, view.template(ID, newestVersion)?.Spec.ContainerSpec);
  return task === undefined || description === undefined ? undefined : { task, description };
}
