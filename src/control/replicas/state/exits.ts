/** What the end of a task says about its replica. */
import type { Instant } from '../../../base/index.ts';
import {
  endedOnItsOwn,
  hasCompleted,
  hasHttpRoutes,
  hasStandby,
  isJob,
  restartPolicy,
  rollbackPolicy,
  runningSince,
  type Service,
  STACK_LABEL,
  type StoredStack,
  stackId,
  type Task,
  updatePolicy,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isDirty, isLive, shouldRestart, taskSpec } from '../tasks/index.ts';

/** Returns how long a task must stay ready until it is stable, in milliseconds. */
export function monitorPeriodMs({ Spec, UpdateStatus }: Service): number {
  return (UpdateStatus?.State === 'rollback_started' ? rollbackPolicy(Spec) : updatePolicy(Spec)).monitorMs;
}

/** Reports whether a task has done its work: it exited with code 0, and its service does not ask for another run. */
export function isCompletion(view: View, service: Service, task: Task): boolean {
  if (task.Status.State !== 'complete') return false;
  if (isJob(service.Spec)) return true;
  // A route needs a task that keeps running.
  if (hasHttpRoutes(service.Spec.Labels)) return false;
  return hasCompleted(service.Spec, task) || restartPolicy(taskSpec(view, service, task)).condition !== 'any';
}

/** Reports whether a task had been ready for the monitor period before it ended or first lost its readiness. */
export function wasStable(service: Service, task: Task): boolean {
  const startedAt = runningSince(task);
  if (startedAt === undefined || isJob(service.Spec)) return false;
  const { FirstUnreadyAt, AppliedAt } = task.Internal;
  return (FirstUnreadyAt ?? AppliedAt) - startedAt > monitorPeriodMs(service);
}

/** Reports whether the end of a task, or the loss of its readiness, came before it was stable, and has no excuse. */
export function isFailedStart(view: View, service: Service, task: Task): boolean {
  return !wasStable(service, task) && !isCompletion(view, service, task) && !isExpectedExit(view, task);
}

/** Reports whether a task exited with code 0 after it had been stable, as a queue worker with a time limit does. */
export function isCleanExit(service: Service, task: Task): boolean {
  return task.Status.State === 'complete' && wasStable(service, task);
}

/** Returns the tasks of the current spec that have ended on their own after store time `since`, other than by design. */
export function crashesAmong(view: View, service: Service, tasks: readonly Task[], since: Instant): Task[] {
  const ended = tasks.filter((task) => endedOnItsOwn(task) && task.Internal.AppliedAt > since);
  const crashes = ended.filter(
    (task) => !isCleanExit(service, task) && !isCompletion(view, service, task) && !isDirty(view, service, task),
  );
  // A replica with a standby changes its node only with its data. Its crashes on a failed disk say nothing about the new node.
  return hasStandby(service.Spec) ? crashes.filter((task) => !hasSuccessorElsewhere(task, tasks)) : crashes;
}

function hasSuccessorElsewhere({ Slot, NodeID }: Task, tasks: readonly Task[]): boolean {
  return tasks.some((other) => other.Slot === Slot && isLive(other) && (other.NodeID ?? NodeID) !== NodeID);
}

/** Reports whether a task exited while its deployment expected that, because a dependency may not have been up yet. */
export function isExpectedExit(view: View, task: Task): boolean {
  const { State } = task.Status;
  const service = State === 'failed' || State === 'complete' ? view.get('service', task.ServiceID) : undefined;
  if (service === undefined) return false;
  const { Services, Rollback = Services } = deployingStack(view, service)?.Deployment ?? {};
  const { RetriesUntil } = Rollback?.find(({ Name }) => Name === service.Spec.Name) ?? {};
  return RetriesUntil !== undefined && task.Internal.AppliedAt < RetriesUntil && shouldRestart(view, service, task);
}

/** Returns the stack whose deployment changes a service. An update can outlast that deployment, if it has failed or was canceled. */
export function deployingStack(view: View, { Spec, UpdateStatus }: Service): StoredStack | undefined {
  const stack = view.get('stack', stackId(Spec.Labels?.[STACK_LABEL] ?? ''));
  const endedAt = stack?.History.at(-1)?.EndedAt;
  if (endedAt === undefined) return stack;
  const startedAt = UpdateStatus?.StartedAt;
  return startedAt !== undefined && Date.parse(startedAt) < Date.parse(endedAt) ? stack : undefined;
}
