import type { Node, Service, Task } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { evictionTime } from '../../replicas/eviction-pause/index.ts';
import { mayUpdateGlobal } from '../../replicas/restart/index.ts';
import {
  createOnNode,
  finalTask,
  isEligibleForGlobal,
  isGlobal,
  isLive,
  type SlotRef,
  startDelayForSlot,
  stopTask,
} from '../../replicas/tasks/index.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { isDirty, isUpdateUnfinished, nextReplacementStep } from '../update/index.ts';
import { perNodeLoop } from './per-node-loop.ts';

/** Creates the loop that keeps one task of each global service on every eligible node. */
export function globalLoop(): Loop {
  return perNodeLoop({ name: 'global', handles: isGlobal, onNode: decideOnNode, onChangedNode: decideOnChangedNode });
}

/**
 * Reconciles a global service on a node that changed.
 *
 * A node that missed a rolling update while it was paused, was down or had a condition is updated immediately. This is
 * skipped while an update is in progress, because the update handles the node, and after an update has failed.
 */
function decideOnChangedNode(
  view: View,
  service: Service,
  node: Node,
  tasks: readonly Task[],
  context: LoopContext,
): readonly Transaction[] {
  const decided = decideOnNode(view, service, node, tasks, context);
  const live = tasks.filter(isLive);
  if (decided.length > 0 || isUpdateUnfinished(service) || !mayUpdateGlobal(view, service, node)) return decided;
  const result = live.length > 0 ? undefined : finalTask(view, service, tasks);
  const occupants = result === undefined ? live : [result];
  if (occupants.length === 0 || !occupants.every((task) => isDirty(view, service, task))) return [];
  // Start-first is not possible here, because it needs a rolling update to stop the old task.
  const slot: SlotRef = { kind: 'node', nodeId: node.ID };
  const step = nextReplacementStep(view, { service, slotRef: slot, tasks, order: 'stop-first' }, context);
  return step.kind === 'prepare' ? step.transactions : [step.transaction];
}

/** Ensures one task of a global service on an eligible node. A paused node keeps its task but gets no new one. */
function decideOnNode(
  view: View,
  service: Service,
  node: Node,
  tasks: readonly Task[],
  context: LoopContext,
): readonly Transaction[] {
  const live = tasks.filter(isLive);
  const shouldEvict = (task: Task) => context.now >= evictionTime(view, service, node, task);
  if (!isEligibleForGlobal(service, node))
    return live.filter(shouldEvict).flatMap((task) => stopTask(task, 'shutdown'));
  if (live.length > 0 || node.Spec.Availability === 'pause' || finalTask(view, service, tasks) !== undefined) return [];
  return [createOnNode(service, node, startDelayForSlot(view, tasks, context.now), context)];
}
