import type { NodeId } from '../../model/index.ts';
import type { RaftPeersOptions } from '../../replication/index.ts';
import type { Peers } from '../../rpc/index.ts';
import { managerAddress } from '../address.ts';
import type { NodeEnvironment } from '../context.ts';
import { type AuthorizationState, EXPIRY_GRACE_MS, nodeAuthorizer } from './peer-authorization.ts';
import { openPeers } from './peers.ts';

/** Opens the connections that the Raft thread uses to reach the other managers. */
export function openRaftPeers(
  { clock, wall, random }: Pick<NodeEnvironment, 'clock' | 'wall' | 'random'>,
  options: RaftPeersOptions,
): Peers {
  const { nodeId, clusterId, protocol, log, credentials, peerState, currentSince, isMember, catchUp } = options;
  const findNode = (id: string) => peerState().nodes.find(({ ID }) => ID === id);
  const getState = (): AuthorizationState => {
    const { cluster, isCurrent } = peerState();
    const store = { cluster: () => cluster, get: (_table: 'node', id: NodeId) => findNode(id) };
    const isInExpiryGrace = !isCurrent || clock.now() < currentSince() + EXPIRY_GRACE_MS;
    return { store: cluster && store, isCurrent, isInExpiryGrace, isRaftMember: isMember };
  };
  const addressOf = (id: NodeId): string | undefined => {
    const { addresses, isCurrent } = peerState();
    const advertised = addresses.find((manager) => manager.nodeId === id)?.address;
    return managerAddress(findNode(id), advertised, isCurrent);
  };
  return openPeers(
    { clock, random, log },
    {
      nodeId,
      identity: () => credentials().identity,
      roots: () => credentials().roots,
      authorize: nodeAuthorizer(getState, clusterId, wall),
      addressOf,
      catchUp,
      protocol,
      // Send immediately, so that followers write an entry while this thread encrypts its own copy.
      soon: queueMicrotask,
    },
  );
}
