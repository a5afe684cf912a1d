import {
  instantOf,
  isJob,
  isTerminal,
  restartPolicy,
  runningSince,
  type Service,
  type Task,
  type TaskSpec,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isOfRun, isYounger, newestOf, placeOf, tasksOfPlace } from '../tasks/index.ts';

/**
 * Whether the policy of the task's own spec asks for another attempt (Swarm's restart supervisor). What counts against
 * `MaxAttempts` is read from the slot's retained tasks of the same template, made since that became the service's: all but
 * the first and those of roll-outs are restarts; on a node of a global service only those that follow one that ended by itself, for
 * the others came with the node's return. Each run of a job counts for itself. So a new leader knows as much as the one before it;
 * the reaper keeps enough.
 */
export function wantsRestart(view: View, service: Service, task: Task): boolean {
  const policy = restartPolicy(specOf(view, service, task));
  if (policy.condition === 'none') return false;
  // What a job's task has done is done: `any` means the same there.
  const isDone = policy.condition === 'on-failure' || isJob(service.Spec);
  if (isDone && task.Status.State === 'complete') return false;
  if (policy.maxAttempts === 0) return true;
  // One that still runs, and has to leave its node, ends now: what was restarted long ago counts no more.
  const endedAt = isTerminal(task.Status.State) ? task.Internal.AppliedAt : view.storeTime;
  const since = policy.windowMs === 0 ? Number.NEGATIVE_INFINITY : endedAt - policy.windowMs;
  const slot = tasksOfPlace(view, task.ServiceID, placeOf(task));
  const restarts = restartsAmong(service, slot, task).filter(
    ({ attempt }) => (instantOf(attempt.CreatedAt) ?? 0) > since,
  );
  return restarts.length < policy.maxAttempts;
}

/** What the policy has to find in a slot's history to count to its maximum: the last restarts, and what each of them followed. */
export function countedAttempts(service: Service, slot: readonly Task[], maxAttempts: number): ReadonlySet<Task> {
  const newest = newestOf(slot);
  const restarts = newest === undefined ? [] : restartsAmong(service, slot, newest).slice(-maxAttempts);
  return new Set(restarts.flatMap(({ attempt, before }) => [before, attempt]));
}

interface Restart {
  readonly attempt: Task;
  readonly before: Task;
}

/** The restarts among the tasks of a slot that are of the same template and run as `task`, oldest first. */
function restartsAmong(service: Service, slot: readonly Task[], task: Task): readonly Restart[] {
  const attempts = slot
    // What was removed was given up with its slot: the task that came there later follows nothing.
    .filter(({ DesiredState }) => DesiredState !== 'remove')
    .filter((other) => other.Internal.SpecVersion === task.Internal.SpecVersion && isOfRunOf(task, other))
    .sort((a, b) => (isYounger(a, b) ? 1 : -1));
  const isOnNode = placeOf(task).kind === 'node';
  return attempts.flatMap((attempt, at) => {
    const before = attempts[at - 1];
    if (before === undefined || attempt.Internal.ByUpdate === true || !isOfTemplateNow(service, attempt)) return [];
    return isOnNode && !endedByItself(before) ? [] : [{ attempt, before }];
  });
}

/** A change of labels or replicas gives no slot new attempts; a template that comes back has all of them again. */
function isOfTemplateNow({ Internal }: Service, { Version }: Task): boolean {
  return Version.Index === 0 || Version.Index > (Internal.SpecBackAt ?? Internal.SpecVersion);
}

function isOfRunOf(task: Task, other: Task): boolean {
  return other.JobIteration?.Index === task.JobIteration?.Index;
}

function endedByItself({ Status: { State } }: Task): boolean {
  return State === 'complete' || State === 'failed' || State === 'rejected';
}

/**
 * The task that still occupies a slot without live ones: the last there, where it is not to be followed by another, stays as the slot's
 * result until the spec changes. A roll-back refills slots of which the result is another spec's.
 */
export function resultOf(view: View, service: Service, tasks: readonly Task[]): Task | undefined {
  const last = lastOf(service, tasks);
  if (last === undefined) return undefined;
  const isUndone = last.Internal.SpecVersion !== service.Internal.SpecVersion;
  if (service.UpdateStatus?.State === 'rollback_started' && isUndone) return undefined;
  return isResult(view, service, last) ? last : undefined;
}

/** The newest task of a slot, or the one that it was to replace: a roll-out or drain that starts first and was taken back ends before what it found. */
export function lastOf(service: Service, tasks: readonly Task[]): Task | undefined {
  const kept = tasks.filter((task) => task.DesiredState !== 'remove');
  const newest = newestOf(kept);
  if (newest === undefined || endedByItself(newest)) return newest;
  const isOfVersion = ({ Internal }: Task) => Internal.SpecVersion === service.Internal.SpecVersion;
  const wasInVain = placeOf(newest).kind === 'slot' && runningSince(newest) === undefined;
  if (isOfVersion(newest) && !wasInVain) return newest;
  const before = newestOf(kept.filter((task) => task !== newest && isOfVersion(task)));
  const madeAt = instantOf(newest.CreatedAt) ?? 0;
  return before !== undefined && endedByItself(before) && before.Internal.AppliedAt > madeAt ? before : newest;
}

/**
 * Whether the last task of a place stays its result. One that its node gave up, being drained or lost, does not: another comes with the
 * node's return, which is no restart.
 */
export function isResult(view: View, service: Service, last: Task): boolean {
  if (placeOf(last).kind === 'node' && !endedByItself(last)) return false;
  return !wantsRestart(view, service, last);
}

/** The task by which a job has done its work in a place, in its present run. */
export function completionOf(service: Service, tasks: readonly Task[]): Task | undefined {
  return tasks.find((task) => task.Status.State === 'complete' && isOfRun(service, task));
}

/** The spec that the task was made from; the service's, should its template be gone. */
export function specOf(view: View, service: Service, task: Task): TaskSpec {
  return view.template(task.ServiceID, task.Internal.SpecVersion)?.Spec ?? service.Spec.TaskTemplate ?? {};
}
