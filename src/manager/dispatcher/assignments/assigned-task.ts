import { compareStates, type NodeId, type Task, type TaskId } from '../../../model/index.ts';
import type { AssignedTask } from '../../../rpc/index.ts';
import type { View } from '../../../store/index.ts';

/** What a node is told of a task; `undefined` while the task is not this node's to run, or was not placed yet. */
export function assignedTask(view: View, nodeId: NodeId, taskId: TaskId): AssignedTask | undefined {
  const task = view.get('task', taskId);
  return task === undefined ? undefined : toAssigned(task, nodeId);
}

export function toAssigned(task: Task, nodeId: NodeId): AssignedTask | undefined {
  if (task.NodeID !== nodeId || compareStates(task.Status.State, 'assigned') < 0) return undefined;
  // A container that was started by hand is its engine's; the node hears of it with the network.
  if (task.Internal.Attachment !== undefined) return undefined;
  return {
    ID: task.ID,
    ServiceID: task.ServiceID,
    Slot: task.Slot,
    NodeID: nodeId,
    SpecVersion: task.Internal.SpecVersion,
    DesiredState: task.DesiredState,
    Status: task.Status,
    ...(task.NetworksAttachments === undefined ? {} : { NetworksAttachments: task.NetworksAttachments }),
    ...(task.GenericResources === undefined ? {} : { GenericResources: task.GenericResources }),
  };
}
