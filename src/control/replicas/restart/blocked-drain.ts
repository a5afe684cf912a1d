/** A task stays on its drained node while the availability budget does not let it stop. */
import { errorReasonOf, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { AvailabilityBudget } from '../budget/index.ts';
import { isPrimary } from '../tasks/index.ts';
import { isOnDrained } from './migration.ts';

/** Returns why a task on a drained node must not stop yet. The primary goes last, so that its role moves only once. */
export function drainObstacle(view: View, budget: AvailabilityBudget, task: Task): string | undefined {
  const obstacle = budget.obstacle([task.Slot]);
  if (obstacle !== undefined || !isPrimary(view, task)) return obstacle;
  const isLast = !budget.members.some((other) => other.task.Slot !== task.Slot && isOnDrained(view, other.task));
  return isLast ? undefined : 'the primary waits for the other members on drained nodes';
}

export function hasDrainError({ Status }: Task): boolean {
  return Status.Err !== undefined && errorReasonOf(Status) === 'drain-blocked';
}

/** Sets or clears the error that explains the wait. Returns the task itself if nothing changes, or if it has an error of its own. */
export function withDrainError(task: Task, obstacle: string | undefined): Task {
  const { Err: current, ErrReason: _reason, ...status } = task.Status;
  const Err = obstacle && `drain is blocked: ${obstacle}`;
  if (Err === current || (current !== undefined && !hasDrainError(task))) return task;
  return { ...task, Status: Err === undefined ? status : { ...status, Err, ErrReason: 'drain-blocked' } };
}
