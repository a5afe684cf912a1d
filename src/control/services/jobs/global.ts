import type { Node, Service, Task } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { evictionTime } from '../../replicas/eviction-pause/index.ts';
import {
  createOnNode,
  isEligibleForGlobal,
  isFinalTask,
  isGlobalJob,
  isInCurrentIteration,
  isLive,
  newestOf,
  startDelayForSlot,
  stopTask,
} from '../../replicas/tasks/index.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { perNodeLoop } from '../global/index.ts';
import { isLeftover, retireTask } from './run.ts';

/**
 * Ensures one completion of a global job on an eligible node.
 *
 * A node that joins or returns later gets its task then. A paused node keeps its task. A drained or down node loses its
 * task and starts over when it returns.
 */
function decideJobOnNode(
  view: View,
  service: Service,
  node: Node,
  tasks: readonly Task[],
  context: LoopContext,
): readonly Transaction[] {
  const current = tasks.filter((task) => isInCurrentIteration(service, task));
  const leftovers = tasks.filter((task) => !isInCurrentIteration(service, task) && isLeftover(task));
  const live = current.filter(isLive);
  const decided = leftovers.flatMap((task) => retireTask(task, true));
  const shouldEvict = (task: Task) => context.now >= evictionTime(view, service, node, task);
  if (!isEligibleForGlobal(service, node))
    return [...decided, ...live.filter(shouldEvict).flatMap((task) => stopTask(task, 'shutdown'))];
  const last = newestOf(current);
  const isDone = current.some(({ Status }) => Status.State === 'complete');
  const isSettled = isDone || live.length > 0 || (last !== undefined && isFinalTask(view, service, last));
  if (isSettled || service.Internal.SkippedRun || node.Spec.Availability === 'pause') return decided;
  return [...decided, createOnNode(service, node, startDelayForSlot(view, tasks, context.now), context)];
}

/** Creates the loop that runs each global job to one completion on every eligible node. */
export function globalJobLoop(): Loop {
  return perNodeLoop({
    name: 'global-job',
    handles: isGlobalJob,
    onNode: decideJobOnNode,
    onChangedNode: decideJobOnNode,
  });
}
