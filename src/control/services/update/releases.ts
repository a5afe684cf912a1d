import type { Instant } from '../../../base/index.ts';
import { isTerminal, runningSince, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isAssigned, isLive, mayStillRun, type SlotKey } from '../../replicas/tasks/index.ts';

/**
 * Tracks when the tasks of a service release their resources. A blocked start-first task waits for those resources to
 * avoid downtime: with one spare node, each new task takes the node that the previous slot left.
 */
export class Releases {
  #lastAt = Number.NEGATIVE_INFINITY;
  /** Assigned tasks that are stopping, or that are about to take over their slot. */
  readonly #expected = new Map<SlotKey, readonly Task[]>();

  /** Records the current tasks of a slot. */
  record(key: SlotKey, tasks: readonly Task[]): void {
    for (const task of tasks)
      if (isTerminal(task.Status.State) && task.Internal.AppliedAt > this.#lastAt && runningSince(task) !== undefined)
        this.#lastAt = task.Internal.AppliedAt;
    const expected = tasks.filter(precedesRelease);
    if (expected.length > 0) this.#expected.set(key, expected);
    else this.#expected.delete(key);
  }

  /** Returns when a task last released its resources, or `Infinity` if one is about to. */
  lastTime(view: View): Instant {
    for (const tasks of this.#expected.values())
      if (tasks.some((task) => mayStillRun(view, task))) return Number.POSITIVE_INFINITY;
    return this.#lastAt;
  }
}

function precedesRelease(task: Task): boolean {
  const { Status, Internal, DesiredState } = task;
  if (isTerminal(Status.State) || !isAssigned(task)) return false;
  return !isLive(task) || (Internal.ByUpdate === true && DesiredState === 'running' && Status.State !== 'running');
}
