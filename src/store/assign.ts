import { type NodeId, type Task, type TaskId, type TaskStatus, timestamp } from '../model/index.ts';
import type { Assign } from './change.ts';
import { internalRow, taskRow } from './task-row.ts';

/**
 * Returns a function that applies an `Assign` to a task at the given revision. All its tasks share one status object.
 * This is a hot path, measured by the `scheduler` benchmark.
 */
export function taskAssigner(
  { message, at }: Assign,
  revision: number,
  clockOffsetMs: number,
): (task: Task, nodeId: NodeId) => Task {
  const Status: TaskStatus = { Timestamp: timestamp(at + clockOffsetMs), State: 'assigned', Message: message };
  return (task, NodeID) => {
    const { Version, UpdatedAt, DesiredState, NetworksAttachments } = task;
    const Internal = internalRow(task.Internal, revision, at);
    return taskRow(task, task, { Version, UpdatedAt, NodeID, Status, DesiredState, NetworksAttachments, Internal });
  };
}

/** An `Assign` in the Raft log. The IDs are joined, because many short strings take ten times as long to process. */
interface PackedAssign extends Omit<Assign, 'placements'> {
  readonly tasks: string;
  readonly revisions: readonly number[];
  readonly nodes: string;
}

const SEPARATOR = ' ';

export function packAssign({ placements, ...rest }: Assign): PackedAssign {
  const tasks: TaskId[] = [];
  const revisions: number[] = [];
  const nodes: NodeId[] = [];
  for (const { taskId, revision, nodeId } of placements) {
    tasks.push(taskId);
    revisions.push(revision);
    nodes.push(nodeId);
  }
  return { ...rest, tasks: tasks.join(SEPARATOR), revisions, nodes: nodes.join(SEPARATOR) };
}

/** Unpacks an assignment, or returns `undefined` for any other change. `checkEntry` rejects a corrupt result. */
export function unpackAssign(change: unknown): Assign | undefined {
  if (typeof change !== 'object' || change === null || !('kind' in change) || change.kind !== 'assign')
    return undefined;
  // `packAssign` wrote this value. Its fields are validated below and in `checkEntry`.
  const { tasks, revisions, nodes, ...rest } = change as Partial<PackedAssign>;
  if (typeof tasks !== 'string' || typeof nodes !== 'string' || !Array.isArray(revisions)) return rest as Assign;
  const nodeIds = nodes.split(SEPARATOR);
  const placements = tasks.split(SEPARATOR).map((taskId, at) => ({
    taskId: taskId as TaskId,
    revision: revisions[at],
    nodeId: nodeIds[at] as NodeId,
  }));
  return { ...rest, placements } as Assign;
}
