import {
  endedOnItsOwn,
  equalCanonical,
  hasComposeStartup,
  isJob,
  isTerminal,
  pinOf,
  restartPolicy,
  type Service,
  type Task,
  taskHistoryLimit,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { MAX_FAILED_STARTS } from '../../replicas/state/index.ts';
import {
  countedAttempts,
  findCompletion,
  isAssigned,
  isCreatedForCurrentSpec,
  isLive,
  isNewer,
  isRolling,
  keptCompletion,
  lastTask,
  newestOf,
  retryLimit,
  type SlotRef,
  tasksInSlot,
  taskUnchanged,
} from '../../replicas/tasks/index.ts';
import { monitoredTask } from '../update/index.ts';

/** Returns whether a task should be deleted now: it is not running, and either it or its service was removed. */
export function shouldDelete(view: View, task: Task): boolean {
  if (!isTerminal(task.Status.State) && isAssigned(task)) return false;
  if (task.DesiredState === 'remove') return true;
  return isTerminal(task.Status.State) && view.get('service', task.ServiceID) === undefined;
}

/**
 * Returns the history of a slot that exceeds the retention limit, oldest first. The limit counts all tasks of the slot,
 * including live ones.
 *
 * If `MaxAttempts` is set, the limit is one more than that, because the restart policy counts attempts from the
 * history. Tasks are then ordered by creation, because a task of the previous spec may have terminated after attempts
 * of the current one. Counted attempts are kept in preference to tasks that the cluster moved.
 *
 * @param isTrimming Whether the managers are short of memory, so that a slot keeps only the tasks that it needs.
 */
export function surplusHistory(view: View, service: Service, slot: SlotRef, isTrimming: boolean): readonly Task[] {
  const tasks = tasksInSlot(view, service.ID, slot);
  const surplus = historyBeyond(view, service, tasks, taskHistoryLimit(view.cluster()?.Spec ?? {}));
  if (!isTrimming) return surplus;
  const exits = recentExits(tasks);
  return historyBeyond(view, service, tasks, 0).filter((task) => !exits.includes(task) || surplus.includes(task));
}

/**
 * Returns the exits that trimming keeps. They are the only evidence of a crash loop, of a periodic replica, and of repeated
 * rejections. Most of the history consists of tasks that updates have shut down, and those are still deleted.
 */
function recentExits(tasks: readonly Task[]): readonly Task[] {
  const newestFirst = tasks.filter(endedOnItsOwn).sort((a, b) => (isNewer(a, b) ? -1 : 1));
  return newestFirst.slice(0, MAX_FAILED_STARTS);
}

function historyBeyond(view: View, service: Service, tasks: readonly Task[], clusterLimit: number): readonly Task[] {
  const maxAttempts = retryLimit(service, restartPolicy(service.Spec.TaskTemplate ?? {}).maxAttempts);
  const limit = historyLimit(clusterLimit, service, maxAttempts, tasks);
  if (limit < 0) return [];
  const surplus = tasks.length - limit;
  if (surplus <= 0) return [];
  const marker = finalStateMarker(view, service, tasks);
  const needed = [...tasksMonitoredByUpdate(view, service, tasks), ...completionsForRollback(view, service, tasks)];
  const counted = maxAttempts > 0 ? countedAttempts(service, tasks, maxAttempts) : undefined;
  return tasks
    .filter((task) => task !== marker && !needed.includes(task) && isHistory(task) && counted?.has(task) !== true)
    .sort((a, b) => (maxAttempts > 0 ? 0 : a.Internal.AppliedAt - b.Internal.AppliedAt) || (isNewer(a, b) ? 1 : -1))
    .slice(0, surplus);
}

/**
 * Returns the task that is kept regardless of the limit, because it records that the slot needs no new task. This is a
 * job's completion, the last task of a finished slot, or a failed update attempt next to the old task that is still
 * running.
 */
function finalStateMarker(view: View, service: Service, tasks: readonly Task[]): Task | undefined {
  const completion = isJob(service.Spec) ? findCompletion(service, tasks) : keptCompletion(view, service, tasks);
  if (completion !== undefined) return completion;
  const live = tasks.filter(isLive);
  if (live.length === 0) return lastTask(view, service, tasks);
  const attempt = latestUpdateAttempt(service, tasks);
  return attempt !== undefined && live.some((task) => isNewer(attempt, task)) ? attempt : undefined;
}

/**
 * Returns the tasks that tell the rollback of a stack that a version of a one-shot service has done its work. They cover the
 * current version, the previous one and the last one that has completed.
 */
function completionsForRollback(view: View, { ID, Spec, Internal }: Service, tasks: readonly Task[]): Task[] {
  if (!hasComposeStartup(Spec) || isJob(Spec)) return [];
  const completion = newestOf(tasks.filter(({ Status }) => Status.State === 'complete'));
  if (completion === undefined) return [];
  const containerOf = (specVersion: number) => {
    const template = view.template(ID, specVersion);
    return { spec: template?.Spec.ContainerSpec, pin: pinOf(template?.Image) };
  };
  const { SpecVersion, PreviousSpecVersion = SpecVersion } = Internal;
  const containers = [SpecVersion, PreviousSpecVersion, completion.Internal.SpecVersion].map(containerOf);
  return containers.flatMap((container) => {
    // A later task of that version may have kept running, and the completion must not outlast it.
    const last = newestOf(tasks.filter((task) => equalCanonical(containerOf(task.Internal.SpecVersion), container)));
    return last?.Status.State === 'complete' ? last : [];
  });
}

/** Returns the tasks that an active rolling update uses to evaluate the slot. They are kept until the update ends. */
function tasksMonitoredByUpdate(view: View, service: Service, tasks: readonly Task[]): readonly Task[] {
  const attempt = isRolling(service) ? latestUpdateAttempt(service, tasks) : undefined;
  if (attempt === undefined) return [];
  const currentTasks = tasks.filter((task) => isCreatedForCurrentSpec(service, task));
  return [attempt, monitoredTask(attempt, currentTasks, view)];
}

function latestUpdateAttempt(service: Service, tasks: readonly Task[]): Task | undefined {
  return newestOf(tasks.filter((task) => task.Internal.ByUpdate === true && isCreatedForCurrentSpec(service, task)));
}

export function deleteTask(task: Task): Transaction {
  return { preconditions: [taskUnchanged(task)], changes: [{ kind: 'remove', table: 'task', id: task.ID }] };
}

/** Returns whether a task is history. A terminated task stays live until the restart policy has handled it. */
function isHistory(task: Task): boolean {
  return !isLive(task) && (isTerminal(task.Status.State) || !isAssigned(task));
}

/** Returns how many tasks a slot keeps, or a negative number for all. */
function historyLimit(clusterLimit: number, service: Service, maxAttempts: number, tasks: readonly Task[]): number {
  if (maxAttempts === 0) return clusterLimit;
  if (service.Internal.Cron === undefined) return attemptsLimit(maxAttempts, tasks);
  // The history of a scheduled job also holds the logs of its earlier runs.
  return clusterLimit < 0 ? clusterLimit : Math.max(clusterLimit, attemptsLimit(maxAttempts, tasks));
}

/** Unfinished tasks, such as the old task in a start-first update, must not push a restart out of the history. */
function attemptsLimit(maxAttempts: number, tasks: readonly Task[]): number {
  return maxAttempts + Math.max(1, tasks.filter((task) => !isHistory(task)).length);
}
