import type { Node, Service, Task } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import { staysUntil } from '../eviction-pause/index.ts';
import { everyNodeLoop } from '../global/index.ts';
import { belongsOn, isResult } from '../restart/index.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { createOnNode, holdForLast, isGlobalJob, isLive, isOfRun, newestOf, stopTask } from '../tasks/index.ts';
import { isLeftover, leaveRun } from './run.ts';

/**
 * One completion of a global job on a node that it belongs on. A node that comes later, or back, gets its task then; a paused one
 * keeps what it has; one that is drained or down loses it and begins anew when it returns.
 */
function decideJobOnNode(
  view: View,
  service: Service,
  node: Node,
  tasks: readonly Task[],
  context: LoopContext,
): readonly Transaction[] {
  const ours = tasks.filter((task) => isOfRun(service, task));
  const left = tasks.filter((task) => !isOfRun(service, task) && isLeftover(task));
  const live = ours.filter(isLive);
  const decided = left.flatMap((task) => leaveRun(task, true));
  const leaves = (task: Task) => context.now >= staysUntil(view, service, node, task);
  if (!belongsOn(service, node))
    return [...decided, ...live.filter(leaves).flatMap((task) => stopTask(task, 'shutdown'))];
  const last = newestOf(ours);
  const isDone = ours.some(({ Status }) => Status.State === 'complete');
  const isSettled = isDone || live.length > 0 || (last !== undefined && isResult(view, service, last));
  if (isSettled || node.Spec.Availability === 'pause') return decided;
  return [...decided, createOnNode(service, node, holdForLast(view, tasks, context.now), context)];
}

/** Brings each global job to one completion on each node that it belongs on. */
export function globalJobLoop(): Loop {
  return everyNodeLoop({
    name: 'global-job',
    isMine: isGlobalJob,
    onNode: decideJobOnNode,
    onChangedNode: decideJobOnNode,
  });
}
