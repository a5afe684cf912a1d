import { Dispatcher } from '../../../src/manager/dispatcher/dispatcher.ts';
import { UnownedNodes } from '../../../src/manager/dispatcher/liveness/unowned-nodes.ts';
import type { Peer } from '../../../src/manager/dispatcher/options.ts';
import { Admission } from '../../../src/manager/membership/index.ts';
import type { Node, NodeDescription, NodeId, Task } from '../../../src/model/index.ts';
import { nextTurn } from '../../../src/replication/index.ts';
import { type AgentConnection, type AgentMessage, type ManagerMessage, memoryPair } from '../../../src/rpc/index.ts';
import type { Store } from '../../../src/store/index.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { MemoryLog, settle } from '../replication/fixtures.ts';
import { type ClusterInput, cluster, put, write } from '../store/fixtures.ts';
import { DirectProposer } from './fixtures.ts';

/** Test helpers: a dispatcher on a store without a Raft log, and fake agents that record the messages they receive. */

export const description: NodeDescription = { Hostname: 'alpha', Platform: { OS: 'linux', Architecture: 'x86_64' } };

const EXITED = 'the daemon has exited';

/** The agent's end of a connection. It records every message that it receives. */
export class FakeAgent {
  readonly received: ManagerMessage[] = [];
  closed: string | undefined;
  readonly #connection: AgentConnection;

  constructor(connection: AgentConnection) {
    this.#connection = connection;
    connection.onMessage((message) => this.received.push(message));
    connection.onClose((reason) => {
      this.closed = reason;
    });
  }

  /** Ends the connection as the kernel does when the daemon exits. */
  exit(): void {
    this.#connection.close(EXITED);
  }

  disconnect(reason: string): void {
    this.#connection.close(reason);
  }

  send(message: AgentMessage): void {
    this.#connection.send(message);
  }

  open(nodeId = 'node1', nodeDescription = description, bootId = 'boot'): void {
    this.send({ kind: 'openSession', version: 1, nodeId: nodeId as NodeId, description: nodeDescription, bootId });
  }

  get sessionId(): string {
    const session = this.received.find((message) => message.kind === 'session');
    return session?.kind === 'session' ? session.sessionId : '';
  }

  /** Returns a short summary of each message received since the last call. */
  take(): string[] {
    return this.received.splice(0).map((message) => {
      if (message.kind === 'sessionEnded') return `ended ${message.removed ? 'removed' : message.reason}`;
      if (message.kind === 'statusesAck') return `ack ${message.batch}`;
      if (message.kind !== 'assignments') return message.kind;
      const { kind, tasks, removedTasks, templates, removedTemplates } = message.assignments;
      const parts = [
        ...tasks.map(({ ID, DesiredState }) => `${ID}=${DesiredState}`),
        ...removedTasks.map((id) => `-${id}`),
        ...templates.map(({ ServiceID, Spec }) => `+${ServiceID}(${Spec.ContainerSpec?.Image ?? ''})`),
        ...removedTemplates.map((key) => `-${key}`),
      ];
      return `${kind} ${parts.join(' ')}`.trim();
    });
  }
}

export function setUp(input: ClusterInput = { nodes: 2, service: {} }, heartbeatMsPerNode?: number) {
  const store = cluster(input);
  const clock = new ManualClock();
  const log = new MemoryLog();
  const proposer = new DirectProposer(store, () => clock.now());
  const random = new SeededRandom(1);
  const load = { extraTimeoutMs: 0, graceMs: 0 };
  const shared = {
    load,
    heartbeatMsPerNode,
    view: store,
    proposer,
    clock,
    random,
    storeNow: () => clock.now(),
    uptimeNow: () => clock.now(),
    log,
  };
  /** The managers that the leader can reach. */
  const reachable = new Set(['manager', 'other']);
  /** How long a manager has been silent by the time that Raft reports it as unreachable. */
  const silence = { ms: 1_500 };
  const silentMs = () => silence.ms;
  const startDispatcher = (nodeId: string, caughtUp = async (): Promise<void> => undefined) => {
    const managerList = [{ nodeId: nodeId as NodeId, address: '192.0.2.1:2377' }];
    const managers = () => managerList;
    const dispatcher = new Dispatcher({
      ...shared,
      nodeId: nodeId as NodeId,
      fence: () => ({ epoch: 1, term: 7, index: store.index }),
      caughtUp,
      nextTurn,
      admission: new Admission({ ...shared, wall: clock, managers }),
      managers,
    });
    store.onCommit((commit) => dispatcher.onCommit(commit));
    dispatcher.start();
    return dispatcher;
  };
  const dispatcher = startDispatcher('manager');
  /** The addresses of the managers whose hosts respond to a probe. */
  const runningHosts = new Set<string>();
  const isHostRunning = async (address: string) => runningHosts.has(address);
  const leader = new UnownedNodes({
    ...shared,
    isHostRunning,
    nodeId: 'manager' as NodeId,
    managers: () => reachable,
    silentMs,
  });
  store.onCommit((commit) => leader.onCommit(commit));
  leader.start();
  const connect = (peer?: Peer, to = dispatcher) => {
    const pair = memoryPair();
    const onClose = pair.manager.onClose.bind(pair.manager);
    pair.manager.onClose = (listener) => onClose((reason) => listener(reason, reason === EXITED));
    to.accept(pair.manager, peer);
    return new FakeAgent(pair.agent);
  };
  /** Connects an agent, opens its session and consumes its initial assignments. */
  const join = async (nodeId = 'node1', to = dispatcher, nodeDescription = description) => {
    const agent = connect({}, to);
    agent.open(nodeId, nodeDescription);
    await settle();
    const sessionId = agent.sessionId;
    agent.take();
    return Object.assign(agent, { joinedSessionId: sessionId });
  };
  return {
    store,
    clock,
    log,
    proposer,
    dispatcher,
    leader,
    startDispatcher,
    reachable,
    runningHosts,
    silence,
    load,
    connect,
    join,
  };
}

export function node(store: Store, id = 'node1'): Node {
  const found = store.get('node', id);
  if (found === undefined) throw new Error('node not found');
  return found;
}

export function change(store: Store, id: string, fields: Partial<Task>): void {
  const task = store.get('task', id);
  if (task === undefined) throw new Error('task not found');
  write(store, [put('task', { ...task, ...fields })]);
}

export const onNode1: ClusterInput = {
  nodes: 2,
  service: { image: 'one' },
  tasks: [
    { id: 'a', node: 'node1', state: 'running' },
    { id: 'b', node: 'node1', state: 'assigned' },
    { id: 'c', node: 'node1', state: 'pending' },
    { id: 'd', node: 'node2', state: 'running' },
  ],
};
