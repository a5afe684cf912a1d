import type { Instant } from '../base/index.ts';
import type { ClusterId, NodeId } from '../model/index.ts';
import type { ShownByServer } from './handshake.ts';
import { timeProblem } from './verify-peer.ts';

export type ManagerJudgement =
  | { readonly isAccepted: true; readonly nodeId: NodeId }
  | {
      readonly isAccepted: false;
      readonly why: 'untrusted' | 'other-cluster' | 'expired' | 'not-yet-valid';
      readonly text: string;
    };

/**
 * Whether a node without a store of its own may talk to this server as to a manager of its cluster; `clusterId` is unknown to one that
 * joins. Where the clocks disagree by too much it tells both times.
 */
export function judgeManager(shown: ShownByServer, clusterId: ClusterId | undefined, now: Instant): ManagerJudgement {
  const { facts, isTrusted, problem } = shown;
  if (!isTrusted || facts === undefined || facts.role !== 'manager') {
    const time = facts && timeProblem(facts, now);
    if (time !== undefined) return { isAccepted: false, ...time };
    return {
      isAccepted: false,
      why: 'untrusted',
      text: `no root that this node trusts certifies it as a manager (${problem ?? 'another role'})`,
    };
  }
  if (clusterId !== undefined && facts.clusterId !== clusterId) {
    return { isAccepted: false, why: 'other-cluster', text: `it is a manager of the cluster ${facts.clusterId}` };
  }
  return { isAccepted: true, nodeId: facts.nodeId };
}
