import { type Agent, type AgentLog, createAgent } from '../../../src/agent/index.ts';
import type { Clock, Random } from '../../../src/base/index.ts';
import { createLoops, serviceLoops } from '../../../src/control/index.ts';
import { type Manager, startManager } from '../../../src/manager/index.ts';
import { type NodeRole, type TaskId, taskIdOf } from '../../../src/model/index.ts';
import { type ClientMessage, localChannel, RaftServer, type ServerMessage } from '../../../src/replication/index.ts';
import type { Transaction } from '../../../src/store/index.ts';
import { openLog, type WriteAheadLog } from '../../../src/wal/index.ts';
import { createClock, Process, type Timeline } from '../virtual/index.ts';
import { agentStorage } from './agent-disk.ts';
import { EngineLink } from './engine-link.ts';
import type { Backup, Host } from './host.ts';
import type { ManagerCalls } from './manager-calls.ts';
import type { MemberNetwork } from './member-network.ts';
import type { Network } from './network.ts';
import type { Seams } from './seams.ts';
import { TimedDisk } from './timed-disk.ts';

/** WAL segments are small, so that a run of a few minutes rotates through many of them. */
const SEGMENT_BYTES = 32_768;

/** Chunks are small, so that a node's assignments span several messages. */
const MAX_CHUNK_TASKS = 3;

const DATA_KEY = new Uint8Array(32).fill(3);

export interface DaemonOptions {
  readonly host: Host;
  readonly timeline: Timeline;
  readonly random: Random;
  readonly network: Network;
  readonly seams: Seams;
  readonly log: AgentLog;
  readonly bootstrap: Transaction | undefined;
  readonly members: MemberNetwork;
  readonly calls: ManagerCalls;
  /** Called when this manager becomes the leader. */
  readonly onServing: (manager: Manager) => void;
  readonly onLeading: (term: number) => void;
  readonly onNotLeading: (manager: Manager) => void;
  readonly onStopping: (taskId: TaskId) => void;
  /** Called when the process must exit because its state can no longer be trusted. */
  readonly onFatal: (error: Error) => void;
  /** Called when the daemon learns the node's role. */
  readonly onRole: (role: NodeRole) => void;
  /** Called when the node has been removed from the cluster. */
  readonly onRemoved: () => void;
  readonly onQuarantined: (subject: string, error: unknown) => void;
  /** Reports notable conditions found during WAL recovery. */
  readonly onRecovered: (subject: 'torn WAL tail truncated' | 'snapshot restored') => void;
}

/** One run of a host's daemon, from start to exit. It runs the real agent, and the real manager on manager hosts. */
export class Daemon {
  /** The main thread, which runs the store, everything that depends on it, and the agent. */
  readonly process: Process;
  /** The Raft thread, which keeps running while the main thread is busy. */
  readonly raftThread: Process;
  manager: Manager | undefined;
  readonly #options: DaemonOptions;
  readonly #clock: Clock;
  #agent: Agent | undefined;

  constructor(options: DaemonOptions) {
    this.#options = options;
    this.process = new Process(options.timeline, options.host.name);
    this.raftThread = new Process(options.timeline, options.host.name);
    this.#clock = this.#createClock(this.process);
  }

  get threads(): readonly Process[] {
    return [this.process, this.raftThread];
  }

  #createClock(thread: Process): Clock {
    const { seams, host } = this.#options;
    return seams.clock(createClock(thread, host.createProcessWallClock()));
  }

  /** Resolves when the daemon is serving. Rejects if startup fails, where the real daemon would exit with an error. */
  async start(): Promise<void> {
    const { host } = this.#options;
    if (host.isManager) await this.#startManager();
    this.#agent = this.#createAgent();
    await this.#agent.start();
  }

  /** Shuts down gracefully, as on SIGTERM. */
  async stop(): Promise<void> {
    const { host, network } = this.#options;
    await this.#agent?.stop();
    if (this.manager !== undefined) network.unlisten(host.name);
    await this.manager?.stop();
  }

  async #startManager(): Promise<void> {
    const { host, random, seams, bootstrap, log, network, calls, onRole, onFatal, onQuarantined } = this.#options;
    const { process, raftThread } = this;
    const endpoint = { process, link: host.link, manager: () => this.manager };
    const [channel, raftEnd] = localChannel<ClientMessage, ServerMessage>(process.nextTick, raftThread.nextTick);
    await this.#startRaft(raftEnd);
    this.manager = await startManager({
      nodeId: host.nodeId,
      runs: host.version,
      channel,
      ...(bootstrap === undefined ? {} : { bootstrap }),
      ...(host.forceNewCluster && { forceNewClusterEpoch: host.forceNewCluster.epoch }),
      clock: this.#clock,
      random,
      log,
      onFatal,
      onRemoved: () => onRole('worker'),
      onQuarantined: ({ loop, key, error }) => onQuarantined(`${loop} ${key}`, error),
      nextTurn: process.nextTick,
      loops: seams.loops(createLoops(seams.serviceLoops(serviceLoops()))),
      queryManager: seams.queryManager(calls.join(host.nodeId, endpoint)),
      maxChunkTasks: MAX_CHUNK_TASKS,
    });
    host.forceNewCluster = undefined;
    const { manager } = this;
    manager.onLeadership(() => this.#onLeadershipChange(manager));
    network.listen(host.name, {
      process,
      link: host.link,
      accept: (connection, peer) => manager.acceptAgent(connection, { address: `${peer.name}.sim` }),
    });
    this.#onLeadershipChange(manager);
  }

  async #startRaft(channel: ReturnType<typeof localChannel<ClientMessage, ServerMessage>>[1]): Promise<void> {
    const { host, random, seams, bootstrap, log, members, onFatal, onRecovered } = this.#options;
    const { raftThread } = this;
    const backup = host.forceNewCluster?.backup;
    // Discard any WAL left by an interrupted restore.
    if (backup !== undefined) host.deleteRaftLog();
    const disk = new TimedDisk(host.disk, raftThread, random, host.diskFaults);
    const randomBytes = (length: number) => random.bytes(length);
    const open = () => openLog({ disk, dataKey: DATA_KEY, segmentBytes: SEGMENT_BYTES, randomBytes, onFatal });
    if (backup !== undefined) await restore((await open()).log, backup);
    const opened = await open();
    if (opened.recovered.truncatedBytes > 0) onRecovered('torn WAL tail truncated');
    if (opened.recovered.snapshot !== undefined) onRecovered('snapshot restored');
    new RaftServer({
      channel,
      id: host.nodeId,
      wal: seams.wal(opened.log),
      recovered: seams.recovered(opened.recovered),
      transport: members.join(host.nodeId, raftThread, host.link),
      forceNewCluster: host.forceNewCluster !== undefined,
      shouldBootstrap: bootstrap !== undefined,
      clock: this.#createClock(raftThread),
      random,
      log,
      nextTurn: raftThread.nextTick,
    });
  }

  #onLeadershipChange(manager: Manager): void {
    const { onServing, onLeading, onNotLeading } = this.#options;
    const { role, term } = manager.leadership();
    if (role !== 'leader') {
      onNotLeading(manager);
      return;
    }
    onLeading(term);
    onServing(manager);
  }

  #createAgent(): Agent {
    const { host, random, seams, network, log, onRole, onRemoved, onStopping } = this.#options;
    const { process } = this;
    let attempts = host.isManager ? 0 : random.below(host.managers.length);
    // Try the local manager first, then rotate through the others.
    const next = () => {
      const others = host.managers.filter((name) => name !== host.name);
      const all = host.isManager ? [host.name, ...others] : host.managers;
      return all[attempts++ % all.length] ?? host.name;
    };
    return createAgent({
      nodeId: host.nodeId,
      bootId: host.bootId,
      clock: this.#clock,
      random,
      log,
      engine: new EngineLink(seams.engine(host.engine), process, host.eventFilter, (id) => {
        const taskId = taskIdOf(host.engine.container(id)?.inspect().Config.Labels);
        if (taskId !== undefined) onStopping(taskId);
      }),
      transport: network.transport({ process, link: host.link }, next),
      network: host.loadBalancers.createAgentNetwork(process, random, (records) => {
        host.endpointRecords = records;
      }),
      onClusterInfo: ({ role, managers }) => {
        host.managers = managers.map(({ address }) => address.split('.')[0] ?? '');
        onRole(role);
      },
      onRemoved,
      extendDescription: () => ({ Internal: { Ruche: host.version } }),
      files: seams.taskFiles(host.files),
      state: seams.agentState(agentStorage(host.agentFile, process, random)),
    });
  }
}

async function restore(log: WriteAheadLog, { index, chunks }: Backup): Promise<void> {
  const read = async function* () {
    yield* chunks;
  };
  await log.writeSnapshot({ index, term: 1 }, read(), index);
  await log.close();
}
