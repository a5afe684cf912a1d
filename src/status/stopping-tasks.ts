import { formatMs, type Instant } from '../base/index.ts';
import { type ClusterStatus, commandOf, type Remedy } from '../contract/index.ts';
import { stackOfTask } from '../control/index.ts';
import { labelValue, nameOf, type Permissions, SLOW_STOP_MS, type Task } from '../model/index.ts';
import type { View } from '../store/index.ts';

/**
 * Names the services whose tasks are slow to stop, including services that were removed. It is a problem once the wait exceeds
 * `ruche.limits.stop-time`.
 *
 * @param now The store time.
 */
export function stoppingTaskWarnings(
  view: View,
  permissions: Permissions | undefined,
  now: Instant,
): ClusterStatus['Warnings'] {
  const limitMs = labelValue(view.cluster()?.Spec ?? {}, 'ruche.limits.stop-time');
  const waitOf = (task: Task) => now - (task.Internal.StoppingSince ?? now);
  // A node that is not ready cannot report a stop, and it is a problem of its own.
  const slow = [...view.find('task', 'is', 'slowToStop')]
    .filter((task) => view.get('node', task.NodeID ?? '')?.Status.State === 'ready')
    .sort((a, b) => waitOf(b) - waitOf(a));
  return [...Map.groupBy(slow, ({ ServiceID }) => ServiceID).values()].flatMap(([task, ...others]) => {
    const template = task && view.template(task.ServiceID, task.Internal.SpecVersion);
    const node = view.get('node', task?.NodeID ?? '');
    if (task === undefined || template === undefined || node === undefined) return [];
    const Stack = stackOfTask(view, task, template);
    if (permissions?.views(Stack) === false) return [];
    const subject = `task ${task.ID} of service ${template.ServiceName} on ${nameOf('node', node)}`;
    const more = others.length === 0 ? '' : `, and ${others.length} more are slow too`;
    const container = task.Status.ContainerStatus?.ContainerID.slice(0, 12);
    const kill: Remedy | undefined = container
      ? { Kind: 'kill-container', Container: container, RunsOn: nameOf('node', node) }
      : undefined;
    const advice = kill ? `; to end it now, run on that node: ${commandOf(kill)}` : '';
    const isProblem = waitOf(task) >= limitMs;
    return {
      ...(isProblem && { Key: `stopping/${task.ServiceID}` }),
      Message: `${subject} has been stopping for more than ${formatMs(isProblem ? limitMs : SLOW_STOP_MS)}${more}${advice}`,
      ...(kill && { Remedies: [kill] }),
      ...(Stack && { Stack }),
    };
  });
}
