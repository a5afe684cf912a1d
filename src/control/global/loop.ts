import type { Node, Service, Task } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import { staysUntil } from '../eviction-pause/index.ts';
import { belongsOn, mayRunGlobal, resultOf } from '../restart/index.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { createOnNode, holdForLast, isGlobal, isLive, type Place, stopTask } from '../tasks/index.ts';
import { isDirty, isOpen, replaceSlot } from '../update/index.ts';
import { everyNodeLoop } from './every-node.ts';

/** Keeps one task of each global service on each node that it belongs on. A node's change is looked at on that node alone. */
export function globalLoop(): Loop {
  return everyNodeLoop({
    name: 'global',
    isMine: isGlobal,
    onNode: decideOnNode,
    onChangedNode: decideOnChangedNode,
  });
}

/**
 * One task of a global service on a node that changed. A node that missed a roll-out, being paused or away, catches up at once; one under way does
 * that itself, one that failed stays where it is.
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
  if (decided.length > 0 || isOpen(service) || !mayRunGlobal(service, node)) return decided;
  const result = live.length > 0 ? undefined : resultOf(view, service, tasks);
  const occupants = result === undefined ? live : [result];
  if (occupants.length === 0 || !occupants.every((task) => isDirty(view, service, task))) return [];
  // No roll-out watches it, which start-first would need to stop the old one.
  const place: Place = { kind: 'node', nodeId: node.ID };
  return [replaceSlot(view, { service, place, tasks, order: 'stop-first' }, context)];
}

/** One task of a global service on a node that it belongs on. A paused node keeps what it has and gets nothing new. */
function decideOnNode(
  view: View,
  service: Service,
  node: Node,
  tasks: readonly Task[],
  context: LoopContext,
): readonly Transaction[] {
  const live = tasks.filter(isLive);
  const leaves = (task: Task) => context.now >= staysUntil(view, service, node, task);
  if (!belongsOn(service, node)) return live.filter(leaves).flatMap((task) => stopTask(task, 'shutdown'));
  if (live.length > 0 || node.Spec.Availability === 'pause' || resultOf(view, service, tasks) !== undefined) return [];
  return [createOnNode(service, node, holdForLast(view, tasks, context.now), context)];
}
