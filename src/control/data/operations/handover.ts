/**
 * Decides how long a host that is shutting down waits for its services to move to their standbys. See
 * docs/design/standby.md.
 */
import { formatList } from '../../../base/index.ts';
import {
  commandOf,
  type HandoverProgress,
  hasOperationEnded,
  isTerminal,
  type NodeId,
  nameOf,
  type Service,
  type VolumeOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { listOperations } from '../../volumes/records/index.ts';
import { findStandbyGroup, type StandbyGroup, standbyGroupsOn, standbyNodeOf } from '../standby/index.ts';
import { findDepartureObstacle } from './move-plan.ts';

/**
 * Tells a node that is shutting down whether the moves of its groups still need it. It scans the operations and the
 * tasks of the node.
 */
export function handoverProgress(view: View, nodeId: NodeId): HandoverProgress {
  const remaining = standbyGroupsOn(view, nodeId).filter((group) => standbyNodeOf(group) !== undefined);
  const move = listOperations(view).find((operation) => needsSource(view, operation, nodeId));
  if (move !== undefined) return { state: 'moving', message: `data is moving to ${move.Spec.Target.Hostname}` };
  const follower = findUnstoppedFollower(view, nodeId, remaining);
  if (follower !== undefined) return { state: 'moving', message: `${nameOf('service', follower)} is stopping` };

  const [group] = remaining;
  if (group === undefined) return { state: 'done', message: 'no service with a standby is left on this node' };
  const names = formatList(group.services.map((service) => nameOf('service', service)));
  const reason =
    findDepartureObstacle(view, group) ?? `no move is in progress; see: ${commandOf({ Kind: 'list-operations' })}`;
  return { state: 'blocked', message: `${names}: ${reason}` };
}

/**
 * Reports whether a move still needs its source node to stay up. A manager must also stay while the tasks start on the
 * target, because the cluster may have no leader without it.
 */
function needsSource(view: View, operation: VolumeOperation, nodeId: NodeId): boolean {
  const { Source } = operation.Spec;
  if (Source.Kind !== 'node' || Source.NodeID !== nodeId || hasOperationEnded(operation)) return false;
  return operation.Status.Phase !== 'starting' || view.get('node', nodeId)?.Internal.Role === 'manager';
}

/**
 * Returns a service that still has a task on the node, although its group has moved away. The node must stay up for it:
 * a move does not stop the services without data, and the replacement of a task with a lease starts only after the node
 * has reported that the task has stopped.
 */
function findUnstoppedFollower(view: View, nodeId: NodeId, remaining: readonly StandbyGroup[]): Service | undefined {
  // The node has become the standby of each group that has left it.
  const departed = [...view.find('volumeRecord', 'standby', nodeId)].flatMap(
    (record) => findStandbyGroup(view, record)?.services ?? [],
  );
  const staying = remaining.flatMap(({ services }) => services);
  const tasks = [...view.tasksOfNode(nodeId)].filter(({ Status }) => !isTerminal(Status.State));
  return departed.find(
    (service) => !staying.includes(service) && tasks.some(({ ServiceID }) => ServiceID === service.ID),
  );
}
