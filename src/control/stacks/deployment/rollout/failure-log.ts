/** Saves the last log lines of the task that has failed a deployment, before the rollback deletes that task. */

import { type Instant, sanitizeLine } from '../../../../base/index.ts';
import { compareStates, type FailureLog, type StoredStack, type Task, type TaskId } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import type { LeaderJob } from '../../../runtime/leader-job.ts';
import { describeResolutionFailure } from '../../../services/images/index.ts';
import { allDeployments, changedDeployments, findDeployment, putDeployment } from '../revisions/deployments.ts';
import { latestRecord } from '../revisions/lookup.ts';
import { withDeployment } from './progress.ts';

/**
 * The limits of a failed task's stored log. It is part of the stack object, which a rollback rewrites at every step, so
 * it must be small.
 */
export const FAILURE_LOG_LINES = 20;
const MAX_LINE_CHARACTERS = 400;

const READ_TIMEOUT_MS = 4_000;
/** How long a rollback keeps the failed task so that its log can be read, in milliseconds. */
const MAX_WAIT_MS = 5_000;
const MAX_CONCURRENT_READS = 8;

/** Returns the last `count` lines that a task has written. */
export type LogTailReader = (task: Task, count: number, signal: AbortSignal) => Promise<readonly string[]>;

/** Asks `failureLogJob` for the log of the task that has failed the deployment, if that task had a container. */
export function requestFailureLog(view: View, stack: StoredStack, now: Instant): StoredStack {
  if (stack.Deployment.FailureLog !== undefined || stack.Deployment.Phase === 'ended') return stack;
  const task = view.get('task', latestRecord(stack).Failure?.TaskID ?? '');
  const state = task?.Status.State;
  if (state === undefined || state === 'rejected' || compareStates(state, 'starting') < 0) return stack;
  return withDeployment(stack, { FailureLog: { State: 'requested', WaitUntil: now + MAX_WAIT_MS } });
}

/** Reports whether the failed task must stay for now, because its log would be deleted with it. */
export function awaitsFailureLog({ Deployment: { FailureLog } }: StoredStack, now: Instant): boolean {
  return FailureLog?.State === 'requested' && now < FailureLog.WaitUntil;
}

/**
 * Copies the last lines of a failed task into its stack, where they outlive the rollback. A key is the ID of a stack or an operation.
 */
export function failureLogJob(read: LogTailReader): LeaderJob<Task, readonly string[]> {
  const requestedTask = (stack: StoredStack | undefined): TaskId | undefined =>
    stack?.Deployment.FailureLog?.State === 'requested' ? latestRecord(stack).Failure?.TaskID : undefined;
  return {
    name: 'stack-failure-log',
    timeoutMs: READ_TIMEOUT_MS,
    backoff: { initialMs: 1_000, maxMs: 10_000 },
    concurrency: MAX_CONCURRENT_READS,
    keys: (view) => allDeployments(view).map(({ ID }) => ID),
    changedKeys: changedDeployments,
    input: (view, id) => view.get('task', requestedTask(findDeployment(view, id)) ?? ''),
    dueAt: () => 0,
    perform: (task, signal) => read(task, FAILURE_LOG_LINES, signal),
    record(view, id, outcome) {
      const stack = findDeployment(view, id);
      if (stack === undefined || requestedTask(stack) === undefined) return undefined;
      const FailureLog: FailureLog =
        outcome.kind === 'succeeded'
          ? { State: 'read', Lines: outcome.result.slice(-FAILURE_LOG_LINES).map(storedLogLine) }
          : { State: 'unavailable', Reason: describeResolutionFailure(outcome.error) };
      return putDeployment(withDeployment(stack, { FailureLog }));
    },
  };
}

/**
 * Makes a line of a container's output safe to store. It drops colors, and the line cannot control the reader's
 * terminal.
 */
export function storedLogLine(line: string): string {
  const plain = line.replaceAll(/\p{Cc}\[[\d;]*m/gu, '').trimEnd();
  const short = plain.length > MAX_LINE_CHARACTERS ? `${plain.slice(0, MAX_LINE_CHARACTERS)}...` : plain;
  return sanitizeLine(short.toWellFormed());
}
