import {
  activeOperations,
  templateOfUpgrade,
  templatesOfMove,
  templatesOfStandby,
  templatesToPrepare,
  upcomingTemplates,
} from '../control/index.ts';
import type { Manager } from '../manager/index.ts';
import type { NodeId, TaskTemplate } from '../model/index.ts';
import type { View } from '../store/index.ts';

export type TaskSource = Pick<Manager, 'readBarrier'> & { view(): View };

/**
 * Reports whether a node has a task with a matching template. A worker gets only what its own tasks need. They include
 * the tasks that are about to move there with their volumes, those for which it is the standby, and those with which a
 * rolling update, a drain or the upgrade of a database is about to replace a task.
 *
 * It checks again after a read barrier, because a manager that is ahead of this one may have assigned the task.
 */
export async function hasTaskWith(
  manager: TaskSource,
  nodeId: NodeId | undefined,
  matches: (template: TaskTemplate) => boolean,
): Promise<boolean> {
  if (nodeId === undefined) return false;
  const check = (): boolean => {
    const view = manager.view();
    for (const { ServiceID, Internal } of view.tasksOfNode(nodeId)) {
      const template = view.template(ServiceID, Internal.SpecVersion);
      if (template !== undefined && matches(template)) return true;
    }
    if (upcomingTemplates(view, nodeId).some(matches)) return true;
    if (templatesToPrepare(view, nodeId).some(matches)) return true;
    if (templatesOfStandby(view, nodeId).some(matches)) return true;
    const operations = activeOperations(view).filter(({ Spec }) => Spec.Target.NodeID === nodeId);
    if (operations.flatMap((operation) => templateOfUpgrade(view, operation) ?? []).some(matches)) return true;
    return operations
      .filter(({ Spec, Status }) => Spec.Source.Kind === 'node' && Status.Phase === 'staging')
      .some((move) => templatesOfMove(view, move).some(matches));
  };
  if (check()) return true;
  await manager.readBarrier();
  return check();
}
