// Entry point of a manager's Raft thread. It connects the thread to the node's clock, metrics and peer authorization.

import { SyncWatch } from '../../daemon/metrics/sync-watch.ts';
import { systemClock, systemRandom, wallClock } from '../../daemon/system.ts';
import type { NodeId } from '../../model/index.ts';
import { type RaftPeersOptions, runLogThread } from '../../replication/index.ts';
import type { Peers } from '../../rpc/index.ts';
import { judgeAsNode, type Knowledge, SETTLING_MS } from '../identity/peer-authorization.ts';
import { openPeers } from '../identity/peers.ts';
import { managerAddress } from './known-managers.ts';

const clock = systemClock();

function openRaftPeers(options: RaftPeersOptions): Peers {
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
    { clock, random: systemRandom, log },
    {
      nodeId,
      identity: () => credentials().identity,
      roots: () => credentials().roots,
      judge: judgeAsNode(knowledge, clusterId, wallClock),
      addressOf,
      learn,
      protocol,
      // Send immediately, so that followers write an entry while this thread encrypts its own copy.
      soon: queueMicrotask,
    },
  );
}

// A rejection is not handled on purpose: it ends the thread, and the daemon exits.
void runLogThread({
  clock,
  random: systemRandom,
  openPeers: openRaftPeers,
  syncStopwatch: (memory) => new SyncWatch(memory).time,
});
