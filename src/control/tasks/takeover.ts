import type { Instant } from '../../base/index.ts';
import { isExclusive, isTerminal, type Node, type Service, TAKEOVER_DELAY_MS, type Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isAssigned } from './slot.ts';

/** An earlier task that keeps an exclusive task from starting. */
export interface TakeoverObstacle {
  readonly node: Node | undefined;
  /** The store time from which its node must have killed it. If this is absent, only a report or a person can tell. */
  readonly stoppedBy?: Instant;
}

/**
 * Returns the earlier tasks of a slot that have not been reported as stopped, if the service is exclusive. A task that is
 * itself waiting to start does not count.
 */
export function takeoverObstacles(view: View, service: Service, task: Task): TakeoverObstacle[] {
  if (!isExclusive(service.Spec.Labels)) return [];
  return [...view.tasksOfSlot(service.ID, task.Slot)].flatMap((other): TakeoverObstacle | [] => {
    if (other.ID === task.ID || !isAssigned(other) || isTerminal(other.Status.State) || other.DesiredState === 'ready')
      return [];
    const node = view.get('node', other.NodeID ?? '');
    const { DownSince, MarkedDown } = node?.Internal ?? {};
    // Only a running daemon enforces the lease, and only for a task that had the label when it was created.
    const hasLease = isExclusive(view.template(service.ID, other.Internal.SpecVersion)?.ServiceLabels);
    const isEnforced = hasLease && node?.Status.State === 'down' && MarkedDown?.HasLostDaemon !== true;
    return isEnforced && DownSince !== undefined ? { node, stoppedBy: DownSince + TAKEOVER_DELAY_MS } : { node };
  });
}
