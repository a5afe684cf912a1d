import {
  configReferences,
  endedOnItsOwn,
  formatDuration,
  hasComposeStartup,
  isPredefinedNetwork,
  isTerminal,
  msToNanos,
  pinOf,
  probeProblem,
  routeSecretNames,
  type Service,
  type ServiceSpec,
  secretReferences,
  type Task,
  type TaskId,
  taskNetworks,
} from '../../../model/index.ts';
import type { Changed, Precondition, Transaction, View } from '../../../store/index.ts';
import {
  findHostConflict,
  findProxyPortConflict,
  findRouteSecret,
  hostPreconditions,
  proxyPortPreconditions,
} from '../../network/ingress/index.ts';
import {
  describeTask,
  type Explanation,
  isFailedStart,
  staysCompleted,
  withoutRepetition,
} from '../../replicas/state/index.ts';
import { isCreatedForCurrentSpec, isLive, newestOf, slotRefOf, tasksInSlot } from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { isStackRollback, rolloutDeadlineMs } from './deployment.ts';
import { monitoredTask } from './monitored-task.ts';
import { rolloutPolicy } from './replace-slot.ts';
import type { Rollout } from './rollout.ts';
import { specToRestore } from './spec-change.ts';
import { pauseRollout, recordFailures, rollBack, withFailures } from './status.ts';

/** Returns the changed task if it reached a terminal state or first lost its readiness while it was still live. */
export function failedTaskIn(changed: Changed): Task | undefined {
  if (changed.table !== 'task') return undefined;
  const { before, after } = changed;
  // A replacement that could not be prepared is created as rejected.
  if (before === undefined) return after?.Status.State === 'rejected' ? after : undefined;
  if (after === undefined || !isLive(after)) return undefined;
  const hasTerminated = isTerminal(after.Status.State) && !isTerminal(before.Status.State);
  const hasLostReadiness = after.Internal.FirstUnreadyAt !== before.Internal.FirstUnreadyAt;
  return hasTerminated || hasLostReadiness ? after : undefined;
}

/**
 * Returns the tasks that count as update failures, because they never ran or were ready for less than the monitor
 * period. Each task counts once, and is returned again until its failure is recorded.
 */
export function collectFailures(view: View, service: Service, rollout: Rollout): TaskId[] {
  if (rollout.failed.length === 0) return [];
  const counted = new Set(service.Internal.Rollout?.Failed);
  const failed = rollout.failed.filter((task) => {
    if (!isCreatedForCurrentSpec(service, task) || counted.has(task.ID)) return false;
    if (!isFailedStart(view, service, task)) return false;
    if (!isMonitored(view, service, task)) return false;
    // The failure ratio counts slots, and a node that was paused can get a second task.
    if (tasksInSlot(view, service.ID, slotRefOf(task)).some(({ ID }) => counted.has(ID))) return false;
    counted.add(task.ID);
    return true;
  });
  rollout.failed = toleratesAllFailures(service) ? [] : failed;
  return failed.map(({ ID }) => ID);
}

/** Reports whether the update monitors this task. As in Docker Swarm, it does not monitor later restarts. */
function isMonitored(view: View, service: Service, task: Task): boolean {
  if (task.Internal.ByUpdate === true) return true;
  const slot = tasksInSlot(view, service.ID, slotRefOf(task)).filter((other) =>
    isCreatedForCurrentSpec(service, other),
  );
  const updateTask = newestOf(slot.filter(({ Internal }) => Internal.ByUpdate === true));
  return updateTask !== undefined && monitoredTask(updateTask, slot, view).ID === task.ID;
}

/** Explains why an update was paused or rolled back. The update's own message names only the ID of the failed task. */
export function describeFailedUpdate(view: View, service: Service): Explanation {
  const message = service.UpdateStatus?.Message ?? '';
  const hasFailed = (task: Task) => endedOnItsOwn(task) || probeProblem(task.Status) !== undefined;
  const failed = [...view.tasksOfService(service.ID)].filter(hasFailed);
  const { FailedTask } = service.UpdateStatus?.Reason ?? {};
  const task = failed.find(({ ID }) => ID === FailedTask);
  if (task !== undefined) return describeTask(task);
  const newest = service.UpdateStatus?.State === 'rollback_completed' ? newestOf(failed) : undefined;
  return newest === undefined ? { message } : describeTask(newest);
}

/** Reports whether the update continues regardless of how many tasks fail. In that case, failures are not recorded. */
export function toleratesAllFailures(service: Service): boolean {
  const { failureAction, maxFailureRatio } = rolloutPolicy(service);
  return failureAction === 'continue' || maxFailureRatio >= 1;
}

/** Reports whether a task's failure has been recorded or does not need to be. */
export function isFailureRecorded(service: Service, task: TaskId): boolean {
  if (toleratesAllFailures(service)) return true;
  return service.Internal.Rollout?.Failed.includes(task) === true;
}

/** Handles new tasks that did not start within the update deadline. */
export function handleOverdueTasks(
  view: View,
  service: Service,
  overdue: readonly TaskId[],
  context: LoopContext,
): Transaction | undefined {
  const deadline = formatDuration(msToNanos(rolloutDeadlineMs(view, service) ?? 0));
  return handleFailures(view, service, overdue, context, (task) => {
    const { Readiness, Ports, Release } = view.get('task', task)?.Status.Probes ?? {};
    const isStarted = (Readiness ?? Ports ?? Release) !== undefined;
    return `because task ${task} did not ${isStarted ? 'become ready' : 'start'} within ${deadline}`;
  });
}

function describeFailure(view: View, task: TaskId): string {
  const hasLostReadiness = view.get('task', task)?.Internal.FirstUnreadyAt !== undefined;
  return hasLostReadiness
    ? `because task ${task} failed its readiness probe`
    : `due to failure or early termination of task ${task}`;
}

/** Pauses or rolls back the update if the failures exceed the maximum failure ratio. Otherwise, only records them. */
export function handleFailures(
  view: View,
  service: Service,
  failures: readonly TaskId[],
  context: LoopContext,
  describeCause = (task: TaskId) => describeFailure(view, task),
): Transaction | undefined {
  const last = failures.at(-1);
  const policy = rolloutPolicy(service);
  if (last === undefined || toleratesAllFailures(service)) return undefined;
  const updated = withFailures(service, failures);
  const { Failed, Slots } = updated.Internal.Rollout ?? { Failed: failures, Slots: failures.length };
  if (Failed.length / Math.max(1, Slots) <= policy.maxFailureRatio) return recordFailures(service, failures);
  const cause = describeCause(last);
  const explain = (Message: string) => ({ Message, Reason: { FailedTask: last } });
  const pause = (message: string) => pauseRollout(updated, explain(message));
  // As in Docker Swarm, the message begins with "update paused" even if this pauses a rollback.
  if (policy.failureAction === 'pause') return pause(`update paused ${cause}`);
  if (service.UpdateStatus?.State === 'rollback_started' || isStackRollback(view, service))
    return pause(`rollback paused ${cause}`);
  const previous = specToRestore(view, service);
  if (previous === undefined) return pause(`update paused ${cause}; there is no previous spec to roll back to`);
  const dependencies = dependenciesOf(view, previous);
  const missing = dependencies.filter(({ table, id }) => view.get(table, id) === undefined);
  if (missing.length > 0) {
    const names = missing.map(({ table, name }) => `${table} ${name}`).join(', ');
    const problem = `cannot roll back, because objects that the previous spec uses were removed: ${names}`;
    return pause(`update paused ${cause}; ${problem}; update the service to a working spec`);
  }
  const conflict = findProxyPortConflict(view, previous) ?? findHostConflict(view, previous, service.ID);
  if (conflict !== undefined) return pause(`update paused ${cause}; cannot roll back, because ${conflict.message}`);
  const rollback = rollBack(
    withKeptCompletion(view, service, previous),
    previous,
    explain(`update rolled back ${cause}`),
    context,
  );
  const exist = dependencies.map(({ table, id }): Precondition => ({ kind: 'exists', table, id }));
  const noConflict = [
    ...proxyPortPreconditions(view, previous, service.Spec),
    ...hostPreconditions(view, previous, service.ID),
  ];
  return { ...rollback, preconditions: [...rollback.preconditions, ...exist, ...noConflict] };
}

/** Keeps an automatic rollback from running a one-shot service of a Compose project again. Other services follow Docker. */
function withKeptCompletion(view: View, service: Service, previous: ServiceSpec): Service {
  const version = { Spec: previous, Pin: pinOf(service.Internal.PreviousImage) };
  if (!hasComposeStartup(previous) || !staysCompleted(view, service, version)) return service;
  return withoutRepetition(view, service);
}

/** Returns the secrets, configs and networks of a spec. Only the current spec protects them from removal. */
function dependenciesOf(view: View, spec: ServiceSpec) {
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  const networks = taskNetworks(spec).flatMap(({ Target = '' }) => (isPredefinedNetwork(Target) ? [] : [Target]));
  return [
    ...secretReferences(container).map((reference) => ({ table: 'secret', ...reference }) as const),
    ...routeSecretNames(spec).map(
      (name) => ({ table: 'secret', id: findRouteSecret(view, name)?.ID ?? '', name }) as const,
    ),
    ...configReferences(container).map((reference) => ({ table: 'config', ...reference }) as const),
    ...networks.map((id) => ({ table: 'network', id, name: id }) as const),
  ];
}
