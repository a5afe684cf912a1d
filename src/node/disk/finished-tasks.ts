/** Decides what a node that is low on disk space keeps of its finished tasks. The lists of tasks are sorted oldest first. */
import type { FinishedTask } from '../../agent/index.ts';
import type { Instant } from '../../base/index.ts';
import type { ContainerId, TaskId } from '../../model/index.ts';

/** A deployment or `ruche run` reads the last lines from the container of a task that has just exited by itself. */
export const EXITED_CONTAINER_GRACE_MS = 60_000;
/** The failure may be what the full disk has caused, and the user may look into it only on the next day. */
export const FAILURE_LOG_GRACE_MS = 24 * 60 * 60_000;

const ageOf = ({ status }: FinishedTask, now: Instant) => now - Date.parse(status.Timestamp);
const hasFailed = ({ status }: FinishedTask) => status.State === 'failed';

/** Returns the containers to remove, in order. Those of failed tasks come last, because users want to examine them. */
export function removableContainers(tasks: readonly FinishedTask[], now: Instant): ContainerId[] {
  const exited = tasks.filter(({ status }) => status.State !== 'shutdown');
  const recent = lastOfEachService(exited).filter((task) => ageOf(task, now) < EXITED_CONTAINER_GRACE_MS);
  const removable = tasks.filter((task) => !recent.includes(task));
  const ordered = [...removable.filter((task) => !hasFailed(task)), ...removable.filter(hasFailed)];
  return ordered.flatMap(({ containerId }) => containerId ?? []);
}

/** Returns the tasks whose logs stay on a full disk: the last failure of each service, if it is recent. */
export function tasksWithSparedLogs(tasks: readonly FinishedTask[], now: Instant): Set<TaskId> {
  const recent = lastOfEachService(tasks.filter(hasFailed)).filter((task) => ageOf(task, now) < FAILURE_LOG_GRACE_MS);
  return new Set(recent.map(({ taskId }) => taskId));
}

function lastOfEachService(tasks: readonly FinishedTask[]): FinishedTask[] {
  return [...new Map(tasks.map((task) => [task.serviceId, task])).values()];
}
