/** What the deployment of a stack means for the updates that it starts. */
import {
  type Service,
  STACK_LABEL,
  type StoredStack,
  stackId,
  type Task,
  updateDeadlineMs,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { shouldRestart } from '../../replicas/restart/index.ts';

/** Returns how long a new task of the service's current update may take to run, or `undefined` for no limit. */
export function rolloutDeadlineMs(view: View, service: Service): number | undefined {
  return updateDeadlineMs(service.Spec, deployingStack(view, service)?.Deployment.TimeoutMs);
}

/** Reports whether the update belongs to a rollback of its stack. The service's previous spec is then the bad release. */
export function isStackRollback(view: View, service: Service): boolean {
  const stack = deployingStack(view, service);
  return stack?.History.at(-1)?.Origin === 'rollback' || stack?.Deployment.Rollback !== undefined;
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

/** An update can outlast its deployment, if that has failed or was canceled. */
function deployingStack(view: View, { Spec, UpdateStatus }: Service): StoredStack | undefined {
  const stack = view.get('stack', stackId(Spec.Labels?.[STACK_LABEL] ?? ''));
  const endedAt = stack?.History.at(-1)?.EndedAt;
  if (endedAt === undefined) return stack;
  const startedAt = UpdateStatus?.StartedAt;
  return startedAt !== undefined && Date.parse(startedAt) < Date.parse(endedAt) ? stack : undefined;
}
