/** Updates the progress of a deployment, which is stored in its stack, and decides when it has stalled. */
import type { Instant } from '../../../../base/index.ts';
import {
  type Deployment,
  desiredReplicas,
  isScheduled,
  type ServiceProgress,
  type StoredStack,
  withAutoscaledReplicas,
} from '../../../../model/index.ts';
import type { ServiceChange } from '../revisions/compare.ts';
import type { Readiness } from '../revisions/readiness.ts';

/** How long a deployment may make no progress unless the user says otherwise. Kubernetes has the same default. */
export const DEFAULT_TIMEOUT_MS = 600_000;

/**
 * Limits the size of the stack object, which stores a message for each service. A message can quote a container's
 * output.
 */
const MAX_MESSAGE_CHARACTERS = 400;

export function initialProgress(
  { name, action, live, desired }: ServiceChange,
  FailingBefore?: number,
): ServiceProgress {
  return {
    Name: name,
    Action: action,
    State: 'waiting',
    Ready: 0,
    Desired: expectedReplicas({ live, desired }),
    ...(FailingBefore !== undefined && { FailingBefore }),
    ...(live && { Version: live.Version.Index }),
  };
}

/** Returns the number of tasks that the deployment will wait for. Those of a global service are counted only later. */
function expectedReplicas({ live, desired }: Pick<ServiceChange, 'live' | 'desired'>): number {
  if (desired === undefined || isScheduled(desired.Spec)) return 0;
  const currentReplicas = desiredReplicas((live ?? desired).Spec);
  return desiredReplicas(withAutoscaledReplicas(desired.Spec, currentReplicas));
}

/** Returns the services that the deployment currently works on. */
export function activeProgress({ Deployment: { Services, Rollback } }: StoredStack): readonly ServiceProgress[] {
  return Rollback ?? Services;
}

export function withActiveProgress(stack: StoredStack, entries: readonly ServiceProgress[]): StoredStack {
  return withDeployment(stack, stack.Deployment.Rollback === undefined ? { Services: entries } : { Rollback: entries });
}

export function withDeployment(stack: StoredStack, fields: Partial<Deployment>): StoredStack {
  return { ...stack, Deployment: { ...stack.Deployment, ...fields } };
}

/**
 * Returns the stack with its deployment paused. The message says why no service is written yet, and the deadline does
 * not run.
 */
export function withPause(stack: StoredStack, message: string): StoredStack {
  const entries = activeProgress(stack).map((entry) =>
    entry.Action === 'remove' ? entry : withState(entry, entry.State, { message }),
  );
  const { ProgressAt: _suspended, ...Deployment } = withActiveProgress(stack, entries).Deployment;
  return { ...stack, Deployment };
}

/** Sets the state of a service, and replaces the explanation of its previous state. */
export function withState(
  entry: ServiceProgress,
  State: ServiceProgress['State'],
  { message, taskId }: Pick<Readiness, 'message' | 'taskId'> = {},
): ServiceProgress {
  const { WaitsFor: _waitsFor, Message: _message, TaskID: _task, ...rest } = entry;
  return {
    ...rest,
    State,
    ...(message && { Message: message.slice(0, MAX_MESSAGE_CHARACTERS) }),
    ...(taskId && { TaskID: taskId }),
  };
}

/**
 * Updates the time from which the deployment's deadline counts. Progress restarts it. It does not run during a
 * suspension, such as the wait for a user to promote a canary.
 */
export function withProgressTime(
  deployment: Deployment,
  { hasProgressed, isSuspended }: { readonly hasProgressed: boolean; readonly isSuspended: boolean },
  now: Instant,
): Deployment {
  const { ProgressAt = now, ...rest } = deployment;
  return isSuspended ? rest : { ...rest, ProgressAt: hasProgressed ? now : ProgressAt };
}

/**
 * Reports whether a deployment has made no progress for longer than its timeout.
 *
 * @param extraMs Time that the services need by their own settings, such as the delay between two replicas.
 */
export function isOverdue({ ProgressAt, TimeoutMs }: Deployment, now: Instant, extraMs = 0): boolean {
  return ProgressAt !== undefined && now >= ProgressAt + TimeoutMs + extraMs;
}
