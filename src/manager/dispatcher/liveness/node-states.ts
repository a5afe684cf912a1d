import type { Instant } from '../../../base/index.ts';
import type { Node } from '../../../model/index.ts';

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
