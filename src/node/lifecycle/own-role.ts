import { Unavailable } from '../../base/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import { nodeRole, type Peers } from '../../rpc/index.ts';

/**
 * This node's role as of now, by the word of a majority: asks the managers one after the other. Rejects with what the last one said when none
 * can tell, which says nothing of the role.
 */
export async function confirmedRole(
  peers: Pick<Peers, 'call'>,
  managers: readonly NodeId[],
  signal: AbortSignal,
): Promise<NodeRole> {
  let last: unknown = new Unavailable('peer-unreachable', { reason: 'this node knows of no other manager' });
  for (const manager of managers) {
    signal.throwIfAborted();
    try {
      const { isManager } = await peers.call(manager, nodeRole, undefined, { signal });
      return isManager ? 'manager' : 'worker';
    } catch (error) {
      last = error;
    }
  }
  throw last;
}

/** The answer of a manager to that: once its state is as new as the leader's. Rejects as a read does. */
export async function isManagerNow(
  manager: Pick<Manager, 'readBarrier' | 'view'>,
  nodeId: NodeId,
  signal: AbortSignal,
): Promise<boolean> {
  await manager.readBarrier(signal);
  return manager.view().get('node', nodeId)?.Internal.Role === 'manager';
}
