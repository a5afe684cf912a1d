import type { Instant } from '../../base/index.ts';
import { isTerminal, runningSince, type Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isLive, isYounger } from '../tasks/index.ts';

/**
 * The task by which a slot's new spec is judged: the one that the roll-out made, or, where that was given up before it ran and so says nothing,
 * what came in its stead. `slot` are the tasks of the new spec there. An order to give one up counts once it is `committed`: it is dropped when
 * the node is back in that moment.
 */
export function taskOnTrial(made: Task, slot: readonly Task[], committed: View): Task {
  let task = made;
  while (isGivenUp(task) && isGivenUp(committed.get('task', task.ID) ?? task)) {
    const next = oldestAfter(task, slot);
    if (next === undefined) break;
    task = next;
  }
  return task;
}

/** Since when it counts as having run, or failed to. One that was given up and that the restart policy lets none follow is done with. */
export function reachedBy(task: Task, committed: View): Instant | undefined {
  const isOver = isTerminal(task.Status.State) || (!isLive(task) && !isLive(committed.get('task', task.ID) ?? task));
  return runningSince(task) ?? (isOver ? task.Internal.AppliedAt : undefined);
}

/** Told to stop before it ran, and not come to an end of its own. */
function isGivenUp(task: Task): boolean {
  const { State } = task.Status;
  return !isLive(task) && runningSince(task) === undefined && (State === 'shutdown' || !isTerminal(State));
}

function oldestAfter(task: Task, slot: readonly Task[]): Task | undefined {
  let oldest: Task | undefined;
  for (const other of slot)
    if (isYounger(other, task) && (oldest === undefined || isYounger(oldest, other))) oldest = other;
  return oldest;
}
