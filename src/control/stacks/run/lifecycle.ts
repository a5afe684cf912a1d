/** Starts and renews a run, which is the temporary job behind `ruche run`. It expires unless its client renews it. */

import type { Instant } from '../../../base/index.ts';
import { RUN_LEASE_MS, type Run, type Service, type Task } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { newestOf, replaceTask, withDesiredState } from '../../replicas/tasks/index.ts';
import { allOf, putIfUnchanged } from '../../runtime/writes.ts';

/** Returns the task that was started, or else the one that waits. The cluster can move a task until it has started. */
export function findRunTask(view: View, service: Service): Task | undefined {
  const { StartedTask } = runOf(service);
  return StartedTask === undefined ? newestOf([...view.tasksOfService(service.ID)]) : view.get('task', StartedTask);
}

/**
 * Decides the start of the task that the client has attached to. Repeating the request has no effect.
 *
 * @throws {RucheError} `run-not-startable` if the task is not prepared, or if another task of the run was started.
 */
export function runStart(view: View, service: Service, taskId: string): Transaction {
  const run = runOf(service);
  if (run.StartedTask === taskId) return { preconditions: [], changes: [] };
  const task = findRunTask(view, service);
  const isPrepared = task?.ID === taskId && task.DesiredState === 'ready' && task.Status.State === 'ready';
  if (task === undefined || !isPrepared) throw controlError('run-not-startable', { name: service.Spec.Name ?? '' });
  const started = withRun(service, { ...run, StartedTask: task.ID });
  return allOf([started, replaceTask(task, withDesiredState(task, 'complete'))]);
}

/** Returns the transaction that keeps a run for another `RUN_LEASE_MS`. */
export function runRenewal(service: Service, now: Instant): Transaction {
  return withRun(service, { ...runOf(service), ExpiresAt: now + RUN_LEASE_MS });
}

function runOf({ Spec, Internal }: Service): Run {
  if (Internal.Run === undefined) throw controlError('object-not-found', { object: 'run', id: Spec.Name ?? '' });
  return Internal.Run;
}

function withRun(service: Service, Run: Run): Transaction {
  return putIfUnchanged('service', { ...service, Internal: { ...service.Internal, Run } });
}
