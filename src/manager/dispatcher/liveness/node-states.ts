import type { Instant } from '../../../base/index.ts';
import type { Node } from '../../../model/index.ts';

/** Swarm's words. */
export const LEADERSHIP_CHANGED = 'Node moved to "unknown" state due to leadership change in cluster';
export const HEARTBEAT_FAILURE = 'heartbeat failure';
export const UNKNOWN_HEARTBEAT_FAILURE = 'heartbeat failure for node in "unknown" state';

/** The node without a session, and without a manager that answers for it. */
export function absent(node: Node, State: Node['Status']['State'], Message: string): Node {
  const { SessionID: _ended, Holder: _released, ...Internal } = node.Internal;
  return { ...node, Status: { ...node.Status, State, Message }, Internal };
}

/** The same for good, as far as anybody knows. */
export function down(node: Node, message: string, Lost: Node['Internal']['Lost'] & {}, DownSince: Instant): Node {
  const gone = absent(node, 'down', message);
  return { ...gone, Internal: { ...gone.Internal, DownSince, Lost } };
}
