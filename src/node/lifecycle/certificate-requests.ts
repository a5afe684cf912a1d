import type { NewCertificate } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { certificateRenew, rpcError } from '../../rpc/index.ts';
import type { NodeIdentity } from '../identity/node-identity.ts';
import type { MemberConnections } from './member-connections.ts';

/**
 * Has a manager sign a member's certificate signing request. It uses the local manager if that one is up to date.
 * Rejects with `peer-unreachable` if no manager is known.
 */
export async function requestRenewal(
  { authoritativeManager: localManager, knownManagers, peers }: MemberConnections,
  nodeId: NodeId,
  identity: NodeIdentity,
  request: string,
): Promise<NewCertificate> {
  if (localManager !== undefined) {
    const renewed = await localManager.certificates.renew(nodeId, request, identity.certificateInfo);
    // The new certificate replaces the Raft connections. A manager that does not know it yet would have to catch up
    // before it accepts them, which is impossible if the quorum depends on those connections.
    await localManager.waitForOtherManagers();
    return renewed;
  }
  const target = knownManagers.next();
  if (target === undefined) throw rpcError('peer-unreachable', { reason: 'no manager is known to this node' });
  return peers.call(target, certificateRenew, { request });
}
