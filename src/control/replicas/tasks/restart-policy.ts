import {
  clockOffsetMs,
  creationTime,
  endedOnItsOwn,
  hasCompleted,
  hasComposeStartup,
  isJob,
  restartPolicy,
  runningSince,
  type Service,
  specVersionOfSlot,
  type Task,
  type TaskSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isDirty } from './dirty.ts';
import { isMigrating } from './migration.ts';
import { isInCurrentIteration } from './service.ts';
import { isNewer, newestOf, slotRefOf, tasksInSlot } from './slot.ts';

/**
 * Returns whether the restart policy of the task's own spec allows another attempt, like SwarmKit's restart supervisor.
 *
 * Attempts are counted from the slot's history, which the reaper keeps long enough, so the count survives a leader
 * change. The rules are:
 * - Only tasks of the same template count, and only those created since that template became current.
 * - Only the replacement of a task that ended on its own is an attempt. A task that the cluster moves has not failed,
 *   so it is replaced even if no attempts remain.
 * - Each run of a job is counted separately.
 */
export function shouldRestart(view: View, service: Service, task: Task): boolean {
  const policy = restartPolicy(taskSpec(view, service, task));
  if (policy.condition === 'none' || hasCompleted(service.Spec, task)) return false;
  // A completed job task is never restarted, so `any` behaves like `on-failure` for jobs.
  const onlyOnFailure = policy.condition === 'on-failure' || isJob(service.Spec);
  if (onlyOnFailure && task.Status.State === 'complete') return false;
  const maxAttempts = retryLimit(service, policy.maxAttempts);
  if (maxAttempts === 0) return true;
  const slot = tasksInSlot(view, task.ServiceID, slotRefOf(task));
  if (!endedOnItsOwn(task)) {
    // A migrating task gets no further replacement once its replacements have used up the attempts.
    const replacement = isMigrating(task) ? newestOf(slot.filter((other) => isNewer(other, task))) : undefined;
    return replacement === undefined || shouldRestart(view, service, replacement);
  }
  const since = policy.windowMs === 0 ? Number.NEGATIVE_INFINITY : task.Internal.AppliedAt - policy.windowMs;
  const restarts = restartsAmong(service, slot, task).filter((attempt) => creationTime(attempt) > since);
  return restarts.length < maxAttempts;
}

/** A scheduled run that retried forever would never fail, and it would block all later runs. */
const SCHEDULED_RETRIES = 2;

/** Returns how often a slot's task is restarted, given the `MaxAttempts` of its policy. 0 means without a limit. */
export function retryLimit(service: Service, maxAttempts: number): number {
  return maxAttempts === 0 && service.Internal.Cron !== undefined ? SCHEDULED_RETRIES : maxAttempts;
}

/** Returns the history that is needed to count up to `maxAttempts`, which is the latest restarts. */
export function countedAttempts(service: Service, slot: readonly Task[], maxAttempts: number): ReadonlySet<Task> {
  const newest = newestOf(slot);
  return new Set(newest === undefined ? [] : restartsAmong(service, slot, newest).slice(-maxAttempts));
}

/** Returns the restarts among a slot's tasks that have the same template and job run as `task`, oldest first. */
function restartsAmong(service: Service, slot: readonly Task[], task: Task): readonly Task[] {
  // Removed tasks belong to a slot that was scaled away, so they do not count against a later task in that slot.
  return slot
    .filter(({ DesiredState, Internal }) => Internal.IsRestart === true && DesiredState !== 'remove')
    .filter((other) => other.Internal.SpecVersion === task.Internal.SpecVersion && isSameRun(task, other))
    .filter((other) => isSinceTemplateChange(service, other))
    .sort((a, b) => (isNewer(a, b) ? 1 : -1));
}

/**
 * Returns whether a task was created since its template last became current. Changing labels or replicas does not reset
 * the attempts, but returning to an earlier template does.
 */
function isSinceTemplateChange({ Internal }: Service, { Version }: Task): boolean {
  return Version.Index === 0 || Version.Index > (Internal.SpecRestoredAt ?? Internal.SpecVersion);
}

function isSameRun(task: Task, other: Task): boolean {
  return other.JobIteration?.Index === task.JobIteration?.Index;
}

function endedWithoutShutdown({ Status: { State } }: Task): boolean {
  return State === 'complete' || State === 'failed' || State === 'rejected';
}

/**
 * Returns the final task of a slot that has no live task: its last task, if that must not be restarted. It occupies the
 * slot until the spec changes. A rollback refills slots whose final task has another spec.
 */
export function finalTask(view: View, service: Service, tasks: readonly Task[]): Task | undefined {
  const last = lastTask(view, service, tasks);
  if (last === undefined) return undefined;
  const isOutdated = last.Internal.SpecVersion !== service.Internal.SpecVersion;
  const isRefilled =
    service.UpdateStatus?.State === 'rollback_started' && service.Internal.SkippedRun !== 'keeps-tasks';
  if (isRefilled && isOutdated) return undefined;
  if (isFinalTask(view, service, last)) return last;
  // A completion that a rollback has kept occupies its slot until the next update replaces it. A free slot would lose its history.
  const mayHaveBeenKept = isOutdated && hasComposeStartup(service.Spec) && slotRefOf(last).kind === 'slot';
  const completion = mayHaveBeenKept ? lastCompletion(view, service, tasks) : undefined;
  return completion !== undefined && isDirty(view, service, completion) ? completion : undefined;
}

/**
 * Returns the last task of a slot. This is the newest one, unless that was a canceled start-first replacement and the
 * task it was meant to replace exited after it was created.
 */
export function lastTask(view: View, service: Service, tasks: readonly Task[]): Task | undefined {
  const retained = tasks.filter((task) => task.DesiredState !== 'remove');
  const newest = keptCompletion(view, service, retained) ?? newestOf(retained);
  if (newest === undefined || endedWithoutShutdown(newest)) return newest;
  const hasCurrentSpec = ({ Internal, Slot }: Task) => Internal.SpecVersion === specVersionOfSlot(service, Slot);
  const neverRan = slotRefOf(newest).kind === 'slot' && runningSince(newest) === undefined;
  if (hasCurrentSpec(newest) && !neverRan) return newest;
  const previous = newestOf(retained.filter((task) => task !== newest && hasCurrentSpec(task)));
  const createdAt = creationTime(newest, clockOffsetMs(view));
  return previous !== undefined && endedWithoutShutdown(previous) && previous.Internal.AppliedAt > createdAt
    ? previous
    : newest;
}

/**
 * Returns whether the last task of a slot is final. A global task that was stopped because its node was drained or lost
 * is not: it is replaced when the node returns, which does not count as a restart.
 */
export function isFinalTask(view: View, service: Service, last: Task): boolean {
  if (slotRefOf(last).kind === 'node' && !endedWithoutShutdown(last)) return false;
  return !shouldRestart(view, service, last);
}

/**
 * Returns the task with which a slot stays completed after a rollback or a rotation of a one-shot service. The later tasks
 * of that slot belong to a release that was undone, so they stop without a replacement.
 */
export function keptCompletion(view: View, service: Service, tasks: readonly Task[]): Task | undefined {
  return service.Internal.SkippedRun === 'keeps-tasks' ? lastCompletion(view, service, tasks) : undefined;
}

function lastCompletion(view: View, service: Service, tasks: readonly Task[]): Task | undefined {
  const completed = tasks.filter(
    ({ Status, DesiredState }) => Status.State === 'complete' && DesiredState !== 'remove',
  );
  return newestOf(completed.filter((task) => !shouldRestart(view, service, task)));
}

/** Returns the task that completed a slot in the job's current run. */
export function findCompletion(service: Service, tasks: readonly Task[]): Task | undefined {
  return tasks.find((task) => task.Status.State === 'complete' && isInCurrentIteration(service, task));
}

/** Returns the spec that the task was created from, or the service's spec if the template no longer exists. */
export function taskSpec(view: View, service: Service, task: Task): TaskSpec {
  return view.template(task.ServiceID, task.Internal.SpecVersion)?.Spec ?? service.Spec.TaskTemplate ?? {};
}
