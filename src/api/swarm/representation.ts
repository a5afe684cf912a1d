import { type Node, present, type Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import type { ManagerPort } from '../ports.ts';
import { statusWithPortConflicts } from './port-conflicts.ts';

/** An object as the API returns it to a client of a particular API version. The model's `present` creates it. */
export type ApiObject = Readonly<Record<string, unknown>>;

/** Converts a task, adding the spec from its template. The template is retained for as long as the task exists. */
export function toApiTask(view: View, task: Task, apiMinor: number): ApiObject {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  return present('task', task, apiMinor, { template, networkOf: (id) => view.get('network', id) });
}

/** Converts a node, adding the leader flag and any port conflicts. */
export function toApiNode(manager: ManagerPort, node: Node, apiMinor: number): ApiObject {
  const Status = statusWithPortConflicts(node);
  if (node.ManagerStatus === undefined) return present('node', { ...node, Status }, apiMinor);
  const { Leader: _, ...status } = node.ManagerStatus;
  const ManagerStatus = manager.leader() === node.ID ? { Leader: true, ...status } : status;
  return present('node', { ...node, Status, ManagerStatus }, apiMinor);
}
