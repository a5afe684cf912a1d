import type { Instant } from '../../base/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../../model/index.ts';

/** What a node knows of how it takes part in its swarm, for those who watch over it. */
export interface MemberReport {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  /** What the cluster counts on. */
  readonly role: NodeRole;
  /** Why no manager holds a session of its agent; `undefined` while one does. */
  readonly sessionProblem: string | undefined;
  /** Once its part as a manager has started. */
  readonly manager: Manager | undefined;
  /** Whether that has all that the cluster knows, and not a state of long ago. */
  readonly isCurrent: boolean;
  readonly certificateUntil: Instant;
  /** PEM, those that it trusts. */
  readonly rootCertificates: readonly string[];
}
