import type { Instant } from '../../../base/index.ts';
import {
  type DesiredState,
  observedAt,
  type Service,
  type Task,
  type TaskStatus,
  type Timestamp,
  taskStateOrder,
  timestamp,
} from '../../../model/index.ts';
import type { Change, Precondition, Transaction } from '../../../store/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';

/** SwarmKit's status message for a task that waits for a node. */
export const PENDING_MESSAGE = 'pending task scheduling';

/** Returns a precondition that the task has not been written since it was read. */
export function taskUnchanged(task: Task): Precondition {
  return { kind: 'revision', table: 'task', id: task.ID, revision: task.Internal.Revision };
}

export function withPrecondition(transaction: Transaction, precondition: Precondition): Transaction {
  return { ...transaction, preconditions: [...transaction.preconditions, precondition] };
}

/** Returns a precondition that the service still exists with the spec that was read. Its status may have changed. */
export function specUnchanged(service: Service): Precondition {
  return { kind: 'version', table: 'service', id: service.ID, index: service.Version.Index };
}

export function put(task: Task): Change {
  return { kind: 'put', table: 'task', object: task };
}

/** Returns a transaction that replaces a task unless the task has been written since it was read. */
export function replaceTask(task: Task, replacement: Task): Transaction {
  return { preconditions: [taskUnchanged(task)], changes: [put(replacement)] };
}

/** Returns the task with its desired state advanced. An earlier state leaves the task unchanged. */
export function withDesiredState(task: Task, state: DesiredState): Task {
  return taskStateOrder[state] > taskStateOrder[task.DesiredState] ? { ...task, DesiredState: state } : task;
}

/**
 * Returns the task with a status that a manager determined, stamped with the current time. A new message without a new
 * state does not change when the state was reached.
 */
export function withObservedStatus(
  task: Task,
  status: Pick<TaskStatus, 'State' | 'Message' | 'Reason'> & { readonly Err?: string | undefined },
  context: Pick<LoopContext, 'now' | 'clockOffsetMs'>,
): Task {
  const { Reason: _reason, Err: _error, ErrReason: _errorReason, ...previous } = task.Status;
  const { Err, ...observed } = status;
  return {
    ...task,
    Status: { ...previous, ...observed, ...(Err === undefined ? {} : { Err }), Timestamp: timestampOf(context) },
    Internal: observedAt(task, observed.State, context.now),
  };
}

/** Returns a transaction that requests a task's shutdown or removal, unless that was already requested. */
export function stopTask(task: Task, state: 'shutdown' | 'remove'): readonly Transaction[] {
  const stopped = withDesiredState(task, state);
  return stopped === task ? [] : [replaceTask(task, stopped)];
}

let cachedTimestamp: { readonly at: Instant; readonly text: Timestamp } = { at: 0, text: timestamp(0) };

/** Formats the time of day. The last result is cached, because all writes of one pass use the same time. */
export function timestampOf({ now, clockOffsetMs = 0 }: Pick<LoopContext, 'now' | 'clockOffsetMs'>): Timestamp {
  const at = now + clockOffsetMs;
  if (cachedTimestamp.at !== at) cachedTimestamp = { at, text: timestamp(at) };
  return cachedTimestamp.text;
}
