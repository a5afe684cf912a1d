import { SessionLoop } from '../../src/agent/session/session-loop.ts';
import { StatusOutbox } from '../../src/agent/session/status-outbox.ts';
import {
  certificateEntry,
  type KeyedCertificate,
  newSigningRequest,
  signNodeCertificate,
  trustedRoots,
} from '../../src/ca/index.ts';
import { systemClock, systemRandom, wallClock } from '../../src/daemon/system.ts';
import {
  type Cluster,
  type Node,
  type NodeDescription,
  type NodeId,
  newId,
  type TaskId,
} from '../../src/model/index.ts';
import { rootAuthorizer } from '../../src/node/identity/peer-authorization.ts';
import { openPeers } from '../../src/node/identity/peers.ts';
import { type Assignments, agentTransport, type Fence, type RemoteManager } from '../../src/rpc/index.ts';

/**
 * The first message to a process that simulates `count` nodes. The process replies with its nodes and connects them
 * when it receives 'connect'.
 */
export interface AgentPoolOptions {
  readonly cluster: Cluster;
  readonly managers: readonly RemoteManager[];
  readonly count: number;
}

export type AgentPoolMessage =
  | { readonly kind: 'created'; readonly nodes: readonly Node[] }
  /** The number of open sessions and of assigned tasks. */
  | { readonly kind: 'count'; readonly sessions: number; readonly tasks: number };

interface FakeNode {
  readonly node: Node;
  readonly credentials: KeyedCertificate;
}

const DAY_MS = 86_400_000;

/**
 * The number of agents that open their first session concurrently. Real agents each have their own CPU, but these share
 * one.
 */
const CONNECT_CONCURRENCY = 8;

/** Minimum interval between reports to the benchmark, in milliseconds. */
const REPORT_INTERVAL_MS = 50;

const clock = systemClock();
const random = systemRandom;
const silent = () => undefined;
const log = { debug: silent, info: silent, warn: silent, error: silent };

const counts = { sessions: 0, tasks: 0 };
let isReportScheduled = false;

function addCount(counter: keyof typeof counts, delta: number): void {
  counts[counter] += delta;
  if (isReportScheduled) return;
  isReportScheduled = true;
  setTimeout(() => {
    isReportScheduled = false;
    sendToParent({ kind: 'count', ...counts });
  }, REPORT_INTERVAL_MS);
}

const sendToParent = (message: AgentPoolMessage): void => void process.send?.(message);

/**
 * Runs the fake agents. They use real sessions, certificates and connections, but report each task as running as soon
 * as it is assigned.
 */
async function run({ cluster, managers, count: size }: AgentPoolOptions): Promise<void> {
  // All nodes share one key, because generating keys is slower than signing certificates and managers do not check for
  // duplicate keys.
  const { request, privateKey } = await newSigningRequest();
  const { RootCACert: certificate, RootCAKey } = cluster.Internal;
  const issuer = { certificate, privateKey: RootCAKey };
  const validity = { now: Date.now(), expiryMs: 90 * DAY_MS };
  const fakeNodes: FakeNode[] = [];
  while (fakeNodes.length < size) {
    const nodeId = newId(random) as NodeId;
    const identity = { nodeId, clusterId: cluster.ID, role: 'worker' } as const;
    const credentials = { certificate: await signNodeCertificate(issuer, request, identity, validity), privateKey };
    fakeNodes.push({ credentials, node: buildNode(nodeId, credentials) });
  }
  sendToParent({ kind: 'created', nodes: fakeNodes.map(({ node }) => node) });
  process.once('message', () => {
    const waiting = fakeNodes.values();
    const next = (): void => {
      const { value } = waiting.next();
      if (value !== undefined) void runAgent(cluster, managers, { ...value, onFirstSession: next });
    };
    for (let opening = 0; opening < CONNECT_CONCURRENCY; opening++) next();
  });
}

function buildNode(ID: NodeId, credentials: KeyedCertificate): Node {
  return {
    ID,
    Version: { Index: 0 },
    CreatedAt: '',
    UpdatedAt: '',
    Spec: { Role: 'worker', Availability: 'active' },
    Status: { State: 'down' },
    Internal: {
      Revision: 0,
      Role: 'worker',
      Membership: 'accepted',
      Certificates: [certificateEntry(credentials.certificate)],
    },
  };
}

interface FakeAgent extends FakeNode {
  /** Called when the agent opens its first session. */
  readonly onFirstSession: () => void;
}

function runAgent(
  cluster: Cluster,
  managers: readonly RemoteManager[],
  { node: { ID: nodeId }, credentials, onFirstSession }: FakeAgent,
): Promise<void> {
  const identity = { nodeId, ...credentials };
  const roots = trustedRoots(cluster);
  const peers = openPeers(
    { clock, random, log },
    {
      nodeId,
      identity: () => identity,
      roots: () => roots,
      authorize: rootAuthorizer(cluster.ID, wallClock),
      addressOf: (id) => managers.find((manager) => manager.nodeId === id)?.address,
    },
  );
  const manager = () => managers[random.below(managers.length)]?.nodeId;
  const outbox = new StatusOutbox();
  const assignedTaskIds = new Set<TaskId>();
  let fence: Fence | undefined;
  let isFirst = true;
  return new SessionLoop({
    ...{ nodeId, bootId: 'boot', clock, random, log, outbox },
    transport: agentTransport({ peers, clock, random, manager }),
    describe: async () => describe(nodeId),
    fence: () => fence,
    assign: (assignments) => {
      for (const { ID, Status } of assignments.tasks) {
        if (assignedTaskIds.has(ID)) continue;
        assignedTaskIds.add(ID);
        addCount('tasks', 1);
        outbox.put(ID, { ...Status, State: 'running', Message: 'started' });
      }
      fence = assignments.fence;
      return isLastChunk(assignments) ? 'acknowledge' : 'more';
    },
    waitForApplied: async () => undefined,
    onDrained: silent,
    readLogs: () => fail('fake agents do not support reading logs'),
    willRestart: () => false,
    onOpened: () => {
      addCount('sessions', 1);
      if (isFirst) onFirstSession();
      isFirst = false;
    },
    onClusterInfo: silent,
    onLost: () => addCount('sessions', -1),
    onRemoved: fail,
  }).run(new AbortController().signal);
}

function fail(reason: string): never {
  throw new Error(reason);
}

function isLastChunk({ kind, chunk }: Assignments): boolean {
  return kind === 'incremental' || chunk === undefined || chunk.isLast;
}

function describe(hostname: string): NodeDescription {
  return {
    Hostname: hostname,
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Resources: { NanoCPUs: 4e9, MemoryBytes: 8e9 },
    Engine: { EngineVersion: '1.0.0' },
  };
}

// Exit if the parent process dies.
process.on('disconnect', () => process.exit());
process.once('message', (start) => void run(start as AgentPoolOptions)); // Sent by `Swarm`.
