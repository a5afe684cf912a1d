/** Lets a corrected project replace a deployment that would otherwise hold the stack until its timeout. */
import type { Instant } from '../../../../../base/index.ts';
import {
  clockOffsetMs,
  creationTime,
  type DeploymentFailure,
  healthStartPeriodMs,
  isJob,
  isScheduled,
  isTerminal,
  type Service,
  type ServiceProgress,
  type StoredStack,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { crashesAmong, isExpectedExit, replicasOf } from '../../../../replicas/state/index.ts';
import { isDirty } from '../../../../replicas/tasks/index.ts';
import { timeOfDay } from '../../../../runtime/write-context.ts';
import { updateObstacle } from '../../../../services/update/index.ts';
import { latestRecord, servicesOf, withLatestRecord } from '../../revisions/lookup.ts';
import { withNote } from '../../rollout/fail-deployment.ts';
import { activeProgress, withDeployment } from '../../rollout/progress.ts';
import { hasStopped } from '../../rollout/write-service.ts';

/** A new task that is not ready this long after its start period counts as failing. In milliseconds. */
const STALLED_AFTER_MS = 30_000;

/**
 * Returns the stack with its deployment aborted and no rollback, or `undefined` unless that deployment is failing and
 * can be interrupted.
 */
export function endFailingDeployment(
  view: View,
  stack: StoredStack | undefined,
  now: Instant,
): StoredStack | undefined {
  if (stack?.Deployment.Phase !== 'rollout') return undefined;
  if (stack.Deployment.Data !== undefined && stack.Deployment.Data.Phase !== 'done') return undefined;
  const services = servicesOf(view, stack);
  const entries = activeProgress(stack);
  if (entries.some((entry) => mustFinish(view, entry, services.get(entry.Name)))) return undefined;
  const culprit = entries.find(
    (entry) => hasRegression(stack, entry) || isFailing(view, entry, services.get(entry.Name), now),
  );
  // A deployment that is rolling back has its failure already.
  const Failure = latestRecord(stack).Failure ?? (culprit && failureOf(culprit));
  if (Failure === undefined) return undefined;
  const failed = withLatestRecord(stack, { State: 'failed', Failure, EndedAt: timeOfDay(view, now) });
  return withDeployment(withNote(failed, `A newer ${stack.Operation ? 'change' : 'deployment'} replaced it.`), {
    Phase: 'ended',
  });
}

/**
 * Reports whether a service keeps its deployment from being interrupted. A job may be in the middle of a migration. A
 * removed service may still write to a volume, and only this deployment knows to wait for it.
 */
function mustFinish(view: View, { RemovedID }: ServiceProgress, live: Service | undefined): boolean {
  if (RemovedID !== undefined && !hasStopped(view, RemovedID)) return true;
  if (live === undefined || !isJob(live.Spec) || isScheduled(live.Spec)) return false;
  return [...view.tasksOfService(live.ID)].some(
    ({ NodeID, Status }) => NodeID !== undefined && !isTerminal(Status.State),
  );
}

/** Reports whether a service is updated, but responds with errors. The user need not wait for them to fail the release. */
function hasRegression({ Deployment: { Verdict } }: StoredStack, { Name }: ServiceProgress): boolean {
  return Verdict?.State === 'pending' && Verdict.Regressions.some((regression) => regression.Service === Name);
}

function isFailing(view: View, entry: ServiceProgress, live: Service | undefined, now: Instant): boolean {
  const { State, StartedAt: since = 0 } = entry;
  if (State !== 'rolling' || live === undefined) return false;
  // An update that waits for an availability budget is not at fault. `endBlockedDeployment` decides about it.
  if (updateObstacle(live) !== undefined) return false;
  const crashes = crashesAmong(view, live, [...view.tasksOfService(live.ID)], since);
  if (crashes.some((task) => !isExpectedExit(view, task))) return true;
  const dueAt = now - STALLED_AFTER_MS - healthStartPeriodMs(live.Spec);
  if (crashes.length > 0 && since <= dueAt) return true;
  return replicasOf(view, live, { since, now, version: 'current' }).replicas.some(
    ({ state, task }) =>
      state === 'waiting' &&
      task !== undefined &&
      // A task whose desired state is `ready` is not stalled. It only waits for its predecessor to stop.
      task.DesiredState !== 'ready' &&
      !isDirty(view, live, task) &&
      creationTime(task, clockOffsetMs(view)) <= dueAt,
  );
}

function failureOf({ Name, Message = 'its tasks are not ready', TaskID }: ServiceProgress): DeploymentFailure {
  return { Service: Name, Message, ...(TaskID && { TaskID }) };
}
