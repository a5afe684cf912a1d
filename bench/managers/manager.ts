import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { createLog } from '../../src/daemon/log.ts';
import { SyncMonitor } from '../../src/daemon/metrics/sync-monitor.ts';
import { systemRandom, wallClock } from '../../src/daemon/system.ts';
import { type Manager, startManager } from '../../src/manager/index.ts';
import type { Cluster, Node } from '../../src/model/index.ts';
import { nodeAuthorizer } from '../../src/node/identity/peer-authorization.ts';
import { openPeers } from '../../src/node/identity/peers.ts';
import { systemClock } from '../../src/os/index.ts';
import { RaftThread } from '../../src/replication/index.ts';
import type { Peers } from '../../src/rpc/index.ts';
import type { Transaction } from '../../src/store/index.ts';
import { DATA_KEY_BYTES } from '../../src/wal/index.ts';
import type { CertifiedNode } from '../../test/support/ca/fixtures.ts';

/** The first message that a manager process receives. */
export interface ManagerOptions {
  readonly member: CertifiedNode;
  readonly port: number;
  readonly logDirectory: string;
  readonly cluster: Cluster;
  /** The nodes of all managers. */
  readonly nodes: readonly Node[];
  /** Whether this manager bootstraps the cluster. The others wait for it to contact them. */
  readonly isBootstrap: boolean;
}

const POLL_MS = 20;

const clock = systemClock();
const log = createLog('warn');
const fail = (error: Error): never => {
  throw error;
};

export interface RunningManager {
  readonly manager: Manager;
  /** Handles the connections that do not carry Raft traffic. */
  readonly peers: Peers;
}

/**
 * Starts a manager as the daemon does, with Raft on its own thread, but without an engine, agent or API. Resolves when
 * all managers are voters.
 */
export async function startBenchManager(options: ManagerOptions): Promise<RunningManager> {
  const { member, port, logDirectory, cluster, nodes, isBootstrap: shouldBootstrap } = options;
  const { credentials, roots, node } = member;
  const identity = { nodeId: node.ID, ...credentials };
  let manager: Manager | undefined;
  const clusterState = () => ({ store: manager?.view(), isCurrent: true, isInExpiryGrace: false });
  const peers = openPeers(
    { clock, random: systemRandom, log },
    {
      nodeId: node.ID,
      identity: () => identity,
      roots: () => roots,
      authorize: nodeAuthorizer(clusterState, cluster.ID, wallClock),
      addressOf: () => undefined,
    },
  );
  const thread = await RaftThread.start({
    nodeId: node.ID,
    clusterId: cluster.ID,
    shouldBootstrap,
    forceNewCluster: false,
    listen: { host: '127.0.0.1', port },
    logDirectory,
    dataKey: randomBytes(DATA_KEY_BYTES),
    olderDataKeys: [],
    credentials: { identity, roots },
    peerState: { cluster, nodes, isCurrent: true, addresses: [] },
    syncs: new SyncMonitor().memory,
    ...{ peers, log },
    catchUp: () => undefined,
    onForbidden: (peerId) => fail(new Error(`${peerId} does not recognize ${node.ID} as a manager`)),
    onFatal: fail,
  });
  manager = await startManager({
    nodeId: node.ID,
    channel: thread.channel,
    ...(shouldBootstrap && { bootstrap: initialState(cluster, nodes) }),
    ...{ clock, wall: wallClock, random: systemRandom, log },
    onFatal: fail,
  });
  while (manager.stats().log.configuration.voters.length < nodes.length) await delay(POLL_MS);
  return { manager, peers };
}

function initialState(cluster: Cluster, nodes: readonly Node[]): Transaction {
  return {
    preconditions: [],
    changes: [
      { kind: 'put', table: 'cluster', object: cluster },
      ...nodes.map((object) => ({ kind: 'put', table: 'node', object }) as const),
    ],
  };
}
