import { isJob, isTerminal, restartPolicy, type Service, type Task, taskHistoryLimit } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import { completionOf, countedAttempts, lastOf } from '../restart/index.ts';
import {
  isAssigned,
  isLive,
  isOfSpec,
  isYounger,
  newestOf,
  type Place,
  tasksOfPlace,
  taskUnchanged,
} from '../tasks/index.ts';
import { isRolling, taskOnTrial } from '../update/index.ts';

/** Whether a task is to vanish as soon as nothing of it runs: it was removed, or its service was. */
export function isUnwanted(view: View, task: Task): boolean {
  if (!isTerminal(task.Status.State) && isAssigned(task)) return false;
  if (task.DesiredState === 'remove') return true;
  return isTerminal(task.Status.State) && view.get('service', task.ServiceID) === undefined;
}

/**
 * The history of a slot beyond its limit, oldest first. The limit counts all tasks of the slot, live ones too; with a maximum of
 * restart attempts it is one more than those, for the restart policy reads the attempts from the history. Then those made first go
 * first, for a task of the spec before may have ended after attempts of this one did; and attempts that count stay among those that
 * came with the return of their node.
 */
export function surplusHistory(view: View, service: Service, place: Place): readonly Task[] {
  const tasks = tasksOfPlace(view, service.ID, place);
  const { maxAttempts } = restartPolicy(service.Spec.TaskTemplate ?? {});
  const limit = maxAttempts > 0 ? attemptsLimit(maxAttempts, tasks) : taskHistoryLimit(view.cluster()?.Spec ?? {});
  if (limit < 0) return [];
  const surplus = tasks.length - limit;
  if (surplus <= 0) return [];
  const witness = witnessOf(service, tasks);
  const judged = judgedBy(view, service, tasks);
  const counted = maxAttempts > 0 ? countedAttempts(service, tasks, maxAttempts) : undefined;
  return tasks
    .filter((task) => task !== witness && !judged.includes(task) && isPast(task) && counted?.has(task) !== true)
    .sort((a, b) => (maxAttempts > 0 ? 0 : a.Internal.AppliedAt - b.Internal.AppliedAt) || (isYounger(a, b) ? 1 : -1))
    .slice(0, surplus);
}

/**
 * The task that stays whatever the limit, for it says that nothing more is to be made there: a job's completion, the last of a slot that has
 * finished, or the one that a roll-out tried in vain beside the task that still runs.
 */
function witnessOf(service: Service, tasks: readonly Task[]): Task | undefined {
  const completion = isJob(service.Spec) ? completionOf(service, tasks) : undefined;
  if (completion !== undefined) return completion;
  const live = tasks.filter(isLive);
  if (live.length === 0) return lastOf(service, tasks);
  const tried = triedOf(service, tasks);
  return tried !== undefined && live.some((task) => isYounger(tried, task)) ? tried : undefined;
}

/** The tasks by which a roll-out that is under way judges the slot: they stay until it is over. */
function judgedBy(view: View, service: Service, tasks: readonly Task[]): readonly Task[] {
  const tried = isRolling(service) ? triedOf(service, tasks) : undefined;
  if (tried === undefined) return [];
  const ofSpec = tasks.filter((task) => isOfSpec(service, task));
  return [tried, taskOnTrial(tried, ofSpec, view)];
}

function triedOf(service: Service, tasks: readonly Task[]): Task | undefined {
  return newestOf(tasks.filter((task) => task.Internal.ByUpdate === true && isOfSpec(service, task)));
}

export function remove(task: Task): Transaction {
  return { preconditions: [taskUnchanged(task)], changes: [{ kind: 'remove', table: 'task', id: task.ID }] };
}

/** Ended and followed up on: one that is still wanted waits for the restart policy. */
function isPast(task: Task): boolean {
  return !isLive(task) && (isTerminal(task.Status.State) || !isAssigned(task));
}

/** What is not over yet, as the task that is to go in a hand-over, takes the place of no attempt. */
function attemptsLimit(maxAttempts: number, tasks: readonly Task[]): number {
  return maxAttempts + Math.max(1, tasks.filter((task) => !isPast(task)).length);
}
