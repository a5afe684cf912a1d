import type { Instant } from '../../base/index.ts';
import { type Node, type Service, type Task, unreachableTimeoutMs } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

/**
 * Store time until which a task is left on its node, which is down: back by then, the node still runs it. 0 where nobody waits for that, as for
 * one that did not run yet.
 */
export function staysUntil(view: View, service: Service, node: Node, task: Task): Instant {
  const { DownSince: since } = node.Internal;
  if (node.Status.State !== 'down' || since === undefined || node.Spec.Availability === 'drain') return 0;
  if (task.Status.State !== 'running') return 0;
  const brake = view.cluster()?.Internal.Brake;
  const isHeld = brake !== undefined && brake.Since <= since && since < brake.Until;
  return Math.max(isHeld ? brake.Until : 0, since + unreachableTimeoutMs(service.Spec));
}
