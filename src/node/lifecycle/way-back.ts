import { messageOf, Refusal, Unavailable } from '../../base/index.ts';
import { isRootOfToken } from '../../ca/index.ts';
import { type RemoteManager, tlsNetwork } from '../../rpc/index.ts';
import { remoteAddress } from '../address.ts';
import type { MemberContext } from '../context.ts';
import type { NodeIdentity } from '../identity/node-identity.ts';
import { judgeByRoot } from '../identity/peer-authorization.ts';
import { meansOf } from '../identity/peers.ts';

/** Whether a text is a join token that names one of these roots (PEM). Its secret is not looked at: a node returns by its certificate. */
export function isTokenOf(token: string, roots: readonly string[]): boolean {
  try {
    return roots.some((root) => isRootOfToken(token, root));
  } catch (error) {
    if (error instanceof Refusal) return false;
    throw error;
  }
}

/** Which manager of this node's swarm is at an address, by the certificate that it shows. Rejects with `join-unreachable` where none is. */
export async function managerAt(
  given: string,
  identity: NodeIdentity,
  { clock, wall }: Pick<MemberContext, 'clock' | 'wall'>,
  signal: AbortSignal,
): Promise<RemoteManager> {
  const address = remoteAddress(given);
  try {
    const network = tlsNetwork(meansOf({ identity: () => undefined, roots: () => identity.roots() }), clock);
    const { link, remote } = await network.dial(address, signal);
    link.listen({ data: () => undefined, closed: () => undefined });
    link.destroy();
    const { certificate } = remote;
    if (certificate === undefined) throw new Refusal('certificate-refused', { problem: 'it is that of no node' });
    const judged = judgeByRoot(identity.facts.clusterId, wall)(certificate);
    if (judged instanceof Refusal) throw judged;
    return { nodeId: certificate.nodeId, address };
  } catch (cause) {
    throw new Unavailable('join-unreachable', { address, reason: messageOf(cause), cause });
  }
}
