import type { Instant } from '../../../base/index.ts';
import { hasPrimaryProbe, isExclusive, isTerminal, type Node, type NodeId, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** These status messages match SwarmKit's. */
export const LEADERSHIP_CHANGED = 'Node moved to "unknown" state due to leadership change in cluster';
export const HEARTBEAT_FAILURE = 'heartbeat failure';
export const UNKNOWN_HEARTBEAT_FAILURE = 'heartbeat failure for node in "unknown" state';

export const DAEMON_STOPPED =
  "the node's daemon was stopped; its tasks keep running while the cluster waits for it to return";
export const DAEMON_EXITED =
  "the node's daemon closed its connection; its tasks keep running while the cluster waits for it to return";
/** A manager that Raft has lost, and whose host did not respond to the leader's probe either. */
export const HOST_UNREACHABLE = "the node's host does not respond";

/**
 * Returns what a node without a session is known to have lost. The node's status has only the message, so the three messages
 * above are part of the stored format, and only this function reads them.
 */
export function lossOf({ Status: { Message } }: Node): 'daemon' | 'host' | undefined {
  if (Message === DAEMON_STOPPED || Message === DAEMON_EXITED) return 'daemon';
  return Message === HOST_UNREACHABLE ? 'host' : undefined;
}

/** Returns the node with the given status and without a session or a session owner. */
export function withoutSession(node: Node, State: Node['Status']['State'], Message: string): Node {
  const { SessionID: _sessionId, SessionOwner: _sessionOwner, ...Internal } = node.Internal;
  return { ...node, Status: { ...node.Status, State, Message }, Internal };
}

/** Returns the node marked as down, without a session or a session owner. */
export function markedDown(
  node: Node,
  message: string,
  MarkedDown: Node['Internal']['MarkedDown'] & {},
  DownSince: Instant,
): Node {
  const released = withoutSession(node, 'down', message);
  return { ...released, Internal: { ...released.Internal, DownSince, MarkedDown } };
}

/** Whether the node may be running a task that needs a lease. */
export function hasExclusiveTask(view: View, nodeId: NodeId): boolean {
  const needsLease = ({ ServiceID, Internal }: Task) =>
    Internal.LeaseGrant !== undefined || isExclusive(view.get('service', ServiceID)?.Spec.Labels);
  return [...view.tasksOfNode(nodeId)].some((task) => !isTerminal(task.Status.State) && needsLease(task));
}

/** Whether the node may be running a task that is a primary, or that can become one at any time. */
function hasPrimaryCandidate(view: View, nodeId: NodeId): boolean {
  const isCandidate = ({ ServiceID, Internal }: Task) =>
    hasPrimaryProbe(view.template(ServiceID, Internal.SpecVersion)?.Spec.ContainerSpec);
  return [...view.tasksOfNode(nodeId)].some((task) => !isTerminal(task.Status.State) && isCandidate(task));
}

/**
 * Whether a failover would wait for the detection of the node's failure. That node must neither wait for admission, nor be moved to
 * another manager, nor get a longer heartbeat period. Scans the node's tasks.
 */
export function needsSteadySession(view: View, nodeId: NodeId): boolean {
  const isManager = view.get('node', nodeId)?.Spec.Role === 'manager';
  return isManager || hasExclusiveTask(view, nodeId) || hasPrimaryCandidate(view, nodeId);
}
