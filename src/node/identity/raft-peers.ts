import type { NodeId } from '../../model/index.ts';
import type { RaftPeersOptions } from '../../replication/index.ts';
import type { Peers } from '../../rpc/index.ts';
import type { NodeEnvironment } from '../context.ts';
import { managerAddress } from '../lifecycle/known-managers.ts';
import { judgeAsNode, type Knowledge, SETTLING_MS } from './peer-authorization.ts';
import { openPeers } from './peers.ts';

/** Opens the connections that the Raft thread uses to reach the other managers. */
export function openRaftPeers(
  { clock, wall, random }: Pick<NodeEnvironment, 'clock' | 'wall' | 'random'>,
  options: RaftPeersOptions,
): Peers {
  const { nodeId, clusterId, protocol, log, credentials, known, currentSince, isMember, learn } = options;
  const findNode = (id: string) => known().nodes.find(({ ID }) => ID === id);
  const knowledge = (): Knowledge => {
    const { cluster, isCurrent } = known();
    const store = { cluster: () => cluster, get: (_table: 'node', id: NodeId) => findNode(id) };
    const isSettling = !isCurrent || clock.now() < currentSince() + SETTLING_MS;
    return { store: cluster && store, isCurrent, isSettling, sharesLog: isMember };
  };
  const addressOf = (id: NodeId): string | undefined => {
    const { addresses, isCurrent } = known();
    const advertised = addresses.find((manager) => manager.nodeId === id)?.address;
    return managerAddress(findNode(id), advertised, isCurrent);
  };
  return openPeers(
    { clock, random, log },
    {
      nodeId,
      identity: () => credentials().identity,
      roots: () => credentials().roots,
      judge: judgeAsNode(knowledge, clusterId, wall),
      addressOf,
      learn,
      protocol,
      // Send immediately, so that followers write an entry while this thread encrypts its own copy.
      soon: queueMicrotask,
    },
  );
}
