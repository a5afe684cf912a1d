import type { Manager } from '../../manager/index.ts';
import type { NodeId, TaskTemplate } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

type TaskView = Pick<View, 'tasksOfNode' | 'template'>;
export type TaskSource = Pick<Manager, 'readBarrier'> & { view(): TaskView };

/**
 * Reports whether a node has a task with a matching template. A worker gets only what its own tasks need.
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
    return false;
  };
  if (check()) return true;
  await manager.readBarrier();
  return check();
}
