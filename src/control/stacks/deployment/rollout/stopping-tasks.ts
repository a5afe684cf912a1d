import type { StoredStack } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { allowedStopMs, extraDrainMs, isDirty, isKnownToRun, isLive } from '../../../replicas/tasks/index.ts';
import { servicesOf } from '../revisions/lookup.ts';

export interface StoppingTasks {
  readonly count: number;
  /** The longest time that one of the tasks may take to stop, in milliseconds, or 0 if there are none. */
  readonly graceMs: number;
}

/**
 * Finds the tasks that a deployment has replaced or removed, and that still run. Tasks of the new version do not count,
 * because their restarts could extend the deadline forever.
 */
export function stoppingTasks(view: View, stack: StoredStack): StoppingTasks {
  const { Deployment } = stack;
  const live = servicesOf(view, stack);
  const written = [...Deployment.Services, ...(Deployment.Rollback ?? [])].filter(({ Action }) => Action !== 'none');
  const ids = new Set(written.flatMap(({ Name, RemovedID }) => [RemovedID, live.get(Name)?.ID]));
  let count = 0;
  let graceMs = 0;
  for (const id of ids) {
    if (id === undefined) continue;
    const service = view.get('service', id);
    for (const task of view.tasksOfService(id)) {
      if (isLive(task) || !isKnownToRun(view, task)) continue;
      if (service !== undefined && task.DesiredState !== 'remove' && !isDirty(view, service, task)) continue;
      count++;
      graceMs = Math.max(graceMs, extraDrainMs(view) + allowedStopMs(view, task));
    }
  }
  return { count, graceMs };
}
