import { Sessions } from '../../src/agent/session/session-loop.ts';
import { StatusOutbox } from '../../src/agent/session/status-outbox.ts';
import {
  type KeyedCertificate,
  listed,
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
import { judgeByRoot } from '../../src/node/identity/peer-authorization.ts';
import { openPeers } from '../../src/node/identity/peers.ts';
import { type Assignments, agentTransport, type Fence, type RemoteManager } from '../../src/rpc/index.ts';

/** Of a process that plays so many nodes: it answers with them, and connects when it is told 'connect'. */
export interface CrowdStart {
  readonly cluster: Cluster;
  readonly managers: readonly RemoteManager[];
  readonly count: number;
}

export type FromCrowd =
  | { readonly kind: 'made'; readonly nodes: readonly Node[] }
  /** Open sessions, and tasks that were assigned. */
  | { readonly kind: 'count'; readonly sessions: number; readonly tasks: number };

interface Member {
  readonly node: Node;
  readonly own: KeyedCertificate;
}

const DAY_MS = 86_400_000;

/** Agents that open their first session at the same time. Real ones have a processor each, these would wait for one all together. */
const OPENING = 8;

/** Between two words to the bench, ms. */
const TELL_MS = 50;

const clock = systemClock();
const random = systemRandom;
const silent = () => undefined;
const log = { debug: silent, info: silent, warn: silent, error: silent };

const counts = { sessions: 0, tasks: 0 };
let isTelling = false;

function count(what: keyof typeof counts, by: number): void {
  counts[what] += by;
  if (isTelling) return;
  isTelling = true;
  setTimeout(() => {
    isTelling = false;
    tell({ kind: 'count', ...counts });
  }, TELL_MS);
}

const tell = (message: FromCrowd): void => void process.send?.(message);

/** Sessions, certificates and connections are those of real nodes; the tasks are said to run as soon as they are assigned. */
async function run({ cluster, managers, count: size }: CrowdStart): Promise<void> {
  // All have one key, for keys take longer to make than certificates; nobody looks at that.
  const { request, privateKey } = await newSigningRequest();
  const { RootCACert: certificate, RootCAKey } = cluster.Internal;
  const issuer = { certificate, privateKey: RootCAKey };
  const validity = { now: Date.now(), expiryMs: 90 * DAY_MS };
  const members: Member[] = [];
  while (members.length < size) {
    const nodeId = newId(random) as NodeId;
    const identity = { nodeId, clusterId: cluster.ID, role: 'worker' } as const;
    const own = { certificate: await signNodeCertificate(issuer, request, identity, validity), privateKey };
    members.push({ own, node: nodeOf(nodeId, own) });
  }
  tell({ kind: 'made', nodes: members.map(({ node }) => node) });
  process.once('message', () => {
    const waiting = members.values();
    const next = (): void => {
      const { value } = waiting.next();
      if (value !== undefined) void live(cluster, managers, { ...value, onFirst: next });
    };
    for (let opening = 0; opening < OPENING; opening++) next();
  });
}

function nodeOf(ID: NodeId, own: KeyedCertificate): Node {
  return {
    ID,
    Version: { Index: 0 },
    CreatedAt: '',
    UpdatedAt: '',
    Spec: { Role: 'worker', Availability: 'active' },
    Status: { State: 'down' },
    Internal: { Revision: 0, Role: 'worker', Membership: 'accepted', Certificates: [listed(own.certificate)] },
  };
}

interface Life extends Member {
  /** Called when it has its first session. */
  readonly onFirst: () => void;
}

function live(
  cluster: Cluster,
  managers: readonly RemoteManager[],
  { node: { ID: nodeId }, own, onFirst }: Life,
): Promise<void> {
  const identity = { nodeId, ...own };
  const roots = trustedRoots(cluster);
  const peers = openPeers(
    { clock, random, log },
    {
      nodeId,
      identity: () => identity,
      roots: () => roots,
      judge: judgeByRoot(cluster.ID, wallClock),
      addressOf: (id) => managers.find((manager) => manager.nodeId === id)?.address,
    },
  );
  const manager = () => managers[random.below(managers.length)]?.nodeId;
  const outbox = new StatusOutbox();
  const held = new Set<TaskId>();
  let fence: Fence | undefined;
  let isFirst = true;
  return new Sessions({
    ...{ nodeId, bootId: 'boot', clock, random, log, outbox },
    transport: agentTransport({ peers, clock, random, manager }),
    describe: async () => describe(nodeId),
    fence: () => fence,
    assign: (assignments) => {
      for (const { ID, Status } of assignments.tasks) {
        if (held.has(ID)) continue;
        held.add(ID);
        count('tasks', 1);
        outbox.put(ID, { ...Status, State: 'running', Message: 'started' });
      }
      fence = assignments.fence;
      return isWhole(assignments) ? 'acknowledge' : 'more';
    },
    inForce: async () => undefined,
    onWithdrawn: silent,
    readLogs: () => fail('nobody reads output here'),
    comesBack: () => false,
    onOpened: () => {
      count('sessions', 1);
      if (isFirst) onFirst();
      isFirst = false;
    },
    onTold: silent,
    onLost: () => count('sessions', -1),
    onRemoved: fail,
  }).run(new AbortController().signal);
}

function fail(reason: string): never {
  throw new Error(reason);
}

function isWhole({ kind, part }: Assignments): boolean {
  return kind === 'incremental' || part === undefined || part.isLast;
}

function describe(hostname: string): NodeDescription {
  return {
    Hostname: hostname,
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Resources: { NanoCPUs: 4e9, MemoryBytes: 8e9 },
    Engine: { EngineVersion: '1.0.0' },
  };
}

// Whoever started it may end without a word.
process.on('disconnect', () => process.exit());
process.once('message', (start) => void run(start as CrowdStart)); // of `Swarm`
