import type { Instant } from '../../../base/index.ts';
import { isTerminal, runningSince, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isExpectedExit } from '../../replicas/state/index.ts';
import { isLive, isNewer } from '../../replicas/tasks/index.ts';

/**
 * Returns the task whose outcome decides whether the new spec works in a slot.
 *
 * This is normally the task that the update created. If that task was abandoned before it ran, or if it exited while it
 * waited for a dependency, its replacement is monitored instead.
 *
 * A task counts as abandoned only once its shutdown is committed, because the shutdown is dropped if
 * the node comes back first.
 *
 * @param slot The slot's tasks that have the new spec.
 */
export function monitoredTask(updateTask: Task, slot: readonly Task[], committed: View): Task {
  let task = updateTask;
  while (
    isExpectedExit(committed, task) ||
    (isAbandoned(task) && isAbandoned(committed.get('task', task.ID) ?? task))
  ) {
    const next = oldestAfter(task, slot);
    if (next === undefined) break;
    task = next;
  }
  return task;
}

/**
 * Returns the time at which the task started running or failed to. An abandoned task that the restart policy does not
 * replace also counts as settled.
 */
export function settledTime(task: Task, committed: View): Instant | undefined {
  if (isExpectedExit(committed, task)) return runningSince(task);
  const hasEnded = isTerminal(task.Status.State) || (!isLive(task) && !isLive(committed.get('task', task.ID) ?? task));
  return runningSince(task) ?? (hasEnded ? task.Internal.AppliedAt : undefined);
}

/** Reports whether a task was shut down before it ran and did not terminate on its own. */
function isAbandoned(task: Task): boolean {
  const { State } = task.Status;
  return !isLive(task) && runningSince(task) === undefined && (State === 'shutdown' || !isTerminal(State));
}

function oldestAfter(task: Task, slot: readonly Task[]): Task | undefined {
  let oldest: Task | undefined;
  for (const other of slot)
    if (isNewer(other, task) && (oldest === undefined || isNewer(oldest, other))) oldest = other;
  return oldest;
}
