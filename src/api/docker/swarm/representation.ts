import { missingIngressAddress } from '../../../control/index.ts';
import {
  conditionsOf,
  describeConditions,
  fixConditions,
  labelConditions,
  type Node,
  present,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { ManagerPort } from '../../ports.ts';
import { statusWithPortConflicts } from './port-conflicts.ts';

/** An object as the API returns it to a client of a particular API version. The model's `present` creates it. */
export type ApiObject = Readonly<Record<string, unknown>>;

/** Converts a task, adding the spec from its template. The template is retained for as long as the task exists. */
export function toApiTask(view: View, task: Task, apiMinor: number): ApiObject {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  return present('task', task, apiMinor, { template, networkOf: (id) => view.get('network', id) });
}

/** Converts a node, adding the leader flag, any problems with published ports, and its conditions. */
export function toApiNode(manager: ManagerPort, stored: Node, apiMinor: number): ApiObject {
  const Message = stored.Status.State === 'ready' ? missingIngressAddress(manager.view(), stored) : undefined;
  const Status = Message === undefined ? statusWithPortConflicts(stored) : { ...stored.Status, Message };
  const node = withConditions({ ...stored, Status });
  if (node.ManagerStatus === undefined) return present('node', node, apiMinor);
  const { Leader: _, ...status } = node.ManagerStatus;
  const ManagerStatus = manager.leader() === node.ID ? { Leader: true, ...status } : status;
  return present('node', { ...node, ManagerStatus }, apiMinor);
}

/**
 * Reports conditions in the status message, and after the engine version. `docker node ls` does not print the
 * message, and scripts compare its other columns with fixed values.
 */
function withConditions(node: Node): Node {
  const { Description, Status } = node;
  const conditions = conditionsOf(node);
  if (conditions.length === 0) return node;
  const EngineVersion = `${Description?.Engine?.EngineVersion ?? ''} (${labelConditions(conditions)})`;
  const causes = [describeConditions(conditions), Status.Message].filter(Boolean).join('; ');
  const Message = `${causes}. ${fixConditions(conditions)}`;
  return {
    ...node,
    Description: { ...Description, Engine: { ...Description?.Engine, EngineVersion } },
    Status: { ...Status, Message },
  };
}
