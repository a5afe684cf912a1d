import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { createLog } from '../../src/daemon/log.ts';
import { SyncWatch } from '../../src/daemon/metrics/sync-watch.ts';
import { systemClock, systemRandom, wallClock } from '../../src/daemon/system.ts';
import { type Manager, startManager } from '../../src/manager/index.ts';
import type { Cluster, Node } from '../../src/model/index.ts';
import { judgeAsNode } from '../../src/node/identity/peer-authorization.ts';
import { openPeers } from '../../src/node/identity/peers.ts';
import { LogThread } from '../../src/replication/index.ts';
import type { Peers } from '../../src/rpc/index.ts';
import type { Transaction } from '../../src/store/index.ts';
import { DATA_KEY_BYTES } from '../../src/wal/index.ts';
import type { Member } from '../../test/support/ca/fixtures.ts';

/** What the process of a manager is told first. */
export interface ManagerStart {
  readonly member: Member;
  readonly port: number;
  readonly logDirectory: string;
  readonly cluster: Cluster;
  /** Of all managers. */
  readonly nodes: readonly Node[];
  /** Begins the cluster; the others wait for its word. */
  readonly isFounder: boolean;
}

const LOOK_MS = 20;

const clock = systemClock();
const log = createLog('warn');
const fail = (error: Error): never => {
  throw error;
};

export interface Begun {
  readonly manager: Manager;
  /** For connections that are not of the log. */
  readonly peers: Peers;
}

/** A manager as the daemon runs it, its log on a thread of its own, without engine, agent and API. Resolves once all share the log. */
export async function beginManager(start: ManagerStart): Promise<Begun> {
  const { member, port, logDirectory, cluster, nodes, isFounder } = start;
  const { own, roots, node } = member;
  const identity = { nodeId: node.ID, ...own };
  let manager: Manager | undefined;
  const knowledge = () => ({ store: manager?.view(), isCurrent: true, isSettling: false });
  const peers = openPeers(
    { clock, random: systemRandom, log },
    {
      nodeId: node.ID,
      identity: () => identity,
      roots: () => roots,
      judge: judgeAsNode(knowledge, cluster.ID, wallClock),
      addressOf: () => undefined,
    },
  );
  const thread = await LogThread.start({
    nodeId: node.ID,
    clusterId: cluster.ID,
    isFounder,
    isSurvivor: false,
    listen: { host: '127.0.0.1', port },
    logDirectory,
    dataKey: randomBytes(DATA_KEY_BYTES),
    olderDataKeys: [],
    credentials: { identity, roots },
    known: { cluster, nodes, isCurrent: true, addresses: [] },
    syncs: new SyncWatch().memory,
    ...{ peers, log },
    learn: () => undefined,
    onForbidden: (by) => fail(new Error(`${by} does not take ${node.ID} for a manager`)),
    onFatal: fail,
  });
  manager = await startManager({
    nodeId: node.ID,
    line: thread.line,
    ...(isFounder && { bootstrap: stateOf(cluster, nodes) }),
    ...{ clock, wall: wallClock, random: systemRandom, log },
    onFatal: fail,
  });
  while (manager.figures().log.configuration.voters.length < nodes.length) await delay(LOOK_MS);
  return { manager, peers };
}

function stateOf(cluster: Cluster, nodes: readonly Node[]): Transaction {
  return {
    preconditions: [],
    changes: [
      { kind: 'put', table: 'cluster', object: cluster },
      ...nodes.map((object) => ({ kind: 'put', table: 'node', object }) as const),
    ],
  };
}
