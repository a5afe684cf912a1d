import { restartPolicy, type TaskTemplate } from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import type { TaskPolicy } from './events.ts';

/** What a machine must know of its task, and of its template; a task without one is only stopped and removed. */
export function taskPolicy(
  { NetworksAttachments = [] }: AssignedTask,
  template: TaskTemplate | undefined,
  hasBalancers: boolean,
): TaskPolicy {
  return {
    restartsAlone: template !== undefined && restartPolicy(template.Spec).condition !== 'none',
    isBalanced: hasBalancers && NetworksAttachments.length > 0,
  };
}
