import { isTerminal, type Task } from '../../model/index.ts';
import type { Transaction } from '../../store/index.ts';
import { isLive, stopTask } from '../tasks/index.ts';

/** Whether a task of an earlier run is still to be given up: it is wanted, or something of it may run. */
export function isLeftover(task: Task): boolean {
  return task.DesiredState !== 'remove' && (isLive(task) || !isTerminal(task.Status.State));
}

/** What becomes of a task when a new run of its job begins: it is removed, or, having ended in a place that stays, it is history. */
export function leaveRun(task: Task, isPlaceKept: boolean): readonly Transaction[] {
  return stopTask(task, isTerminal(task.Status.State) && isPlaceKept ? 'shutdown' : 'remove');
}
