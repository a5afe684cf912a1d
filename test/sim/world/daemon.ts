import { type Agent, type AgentLog, createAgent } from '../../../src/agent/index.ts';
import type { Clock, Random } from '../../../src/base/index.ts';
import { createLoops, serviceLoops } from '../../../src/control/index.ts';
import { type Manager, startManager } from '../../../src/manager/index.ts';
import { type NodeRole, type TaskId, taskIdOf } from '../../../src/model/index.ts';
import { LogServer, localLine, type ToLog, type ToStore } from '../../../src/replication/index.ts';
import type { Transaction } from '../../../src/store/index.ts';
import { openLog, type WriteAheadLog } from '../../../src/wal/index.ts';
import { clockOf, Process, type Timeline } from '../virtual/index.ts';
import { agentStorage } from './agent-disk.ts';
import { EngineLink } from './engine-link.ts';
import type { Backup, Host } from './host.ts';
import type { ManagerCalls } from './manager-calls.ts';
import type { MemberNetwork } from './member-network.ts';
import type { Network } from './network.ts';
import type { Seams } from './seams.ts';
import { TimedDisk } from './timed-disk.ts';

/** Few entries a file, so that runs of minutes go through many. */
const SEGMENT_BYTES = 32_768;

/** Few tasks a message, so that a node is told of its own in several. */
const PART_TASKS = 3;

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
  /** It leads. */
  readonly onServing: (manager: Manager) => void;
  readonly onLeading: (term: number) => void;
  readonly onServedOut: (manager: Manager) => void;
  readonly onStopping: (taskId: TaskId) => void;
  /** The process must end: its state can't be trusted any more. */
  readonly onFatal: (error: Error) => void;
  /** What the node is to the cluster, as the daemon learnt. */
  readonly onRole: (role: NodeRole) => void;
  /** The node is none of the cluster any more. */
  readonly onRemoved: () => void;
  readonly onQuarantined: (what: string, error: unknown) => void;
  /** Told what was rare in what the log held at the start. */
  readonly onRecovered: (what: 'torn end of the log cut' | 'snapshot restored') => void;
}

/** The daemon of one machine from its start to its end: the real agent, and the real manager where the machine has one. */
export class Daemon {
  /** Its first thread: the store and all that needs it, and the agent. */
  readonly process: Process;
  /** Of a manager's log, which goes on while the first one is busy. */
  readonly logThread: Process;
  manager: Manager | undefined;
  readonly #options: DaemonOptions;
  readonly #clock: Clock;
  #agent: Agent | undefined;

  constructor(options: DaemonOptions) {
    this.#options = options;
    this.process = new Process(options.timeline, options.host.name);
    this.logThread = new Process(options.timeline, options.host.name);
    this.#clock = this.#clockOf(this.process);
  }

  get threads(): readonly Process[] {
    return [this.process, this.logThread];
  }

  #clockOf(thread: Process): Clock {
    const { seams, host } = this.#options;
    return seams.clock(clockOf(thread, host.wallSinceNow()));
  }

  /** Resolves when it serves; rejects when it can't start, as the real one would end with an error. */
  async start(): Promise<void> {
    const { host } = this.#options;
    if (host.isManager) await this.#startManager();
    this.#agent = this.#createAgent();
    await this.#agent.start();
  }

  /** A clean end, as on SIGTERM. */
  async stop(): Promise<void> {
    const { host, network } = this.#options;
    await this.#agent?.stop();
    if (this.manager !== undefined) network.unlisten(host.name);
    await this.manager?.stop();
  }

  async #startManager(): Promise<void> {
    const { host, random, seams, bootstrap, log, network, calls, onRole, onFatal, onQuarantined } = this.#options;
    const { process, logThread } = this;
    const asked = { process, link: host.link, manager: () => this.manager };
    const [line, far] = localLine<ToLog, ToStore>(process.turn, logThread.turn);
    await this.#startLog(far);
    this.manager = await startManager({
      nodeId: host.nodeId,
      runs: host.runs,
      line,
      ...(bootstrap === undefined ? {} : { bootstrap }),
      ...(host.survival && { survivorEpoch: host.survival.epoch }),
      clock: this.#clock,
      random,
      log,
      onFatal,
      onRemoved: () => onRole('worker'),
      onQuarantined: ({ loop, key, error }) => onQuarantined(`${loop} ${key}`, error),
      nextTurn: process.turn,
      loops: seams.loops(createLoops(seams.serviceLoops(serviceLoops()))),
      askManager: seams.askManager(calls.join(host.nodeId, asked)),
      partTasks: PART_TASKS,
    });
    host.survival = undefined;
    const { manager } = this;
    manager.onLeadership(() => this.#follow(manager));
    network.listen(host.name, {
      process,
      link: host.link,
      accept: (connection, peer) => manager.acceptAgent(connection, { address: `${peer.name}.sim` }),
    });
    this.#follow(manager);
  }

  async #startLog(line: ReturnType<typeof localLine<ToLog, ToStore>>[1]): Promise<void> {
    const { host, random, seams, bootstrap, log, members, onFatal, onRecovered } = this.#options;
    const { logThread } = this;
    const backup = host.survival?.backup;
    // Of a try that was cut short.
    if (backup !== undefined) host.forgetLog();
    const disk = new TimedDisk(host.disk, logThread, random, host.diskTraits);
    const randomBytes = (length: number) => random.bytes(length);
    const open = () => openLog({ disk, dataKey: DATA_KEY, segmentBytes: SEGMENT_BYTES, randomBytes, onFatal });
    if (backup !== undefined) await restore((await open()).log, backup);
    const opened = await open();
    if (opened.recovered.cutBytes > 0) onRecovered('torn end of the log cut');
    if (opened.recovered.snapshot !== undefined) onRecovered('snapshot restored');
    new LogServer({
      line,
      id: host.nodeId,
      wal: seams.wal(opened.log),
      recovered: seams.recovered(opened.recovered),
      transport: members.join(host.nodeId, logThread, host.link),
      isSurvivor: host.survival !== undefined,
      isFounder: bootstrap !== undefined,
      clock: this.#clockOf(logThread),
      random,
      log,
      nextTurn: logThread.turn,
    });
  }

  #follow(manager: Manager): void {
    const { onServing, onLeading, onServedOut } = this.#options;
    const { role, term } = manager.leadership();
    if (role !== 'leader') {
      onServedOut(manager);
      return;
    }
    onLeading(term);
    onServing(manager);
  }

  #createAgent(): Agent {
    const { host, random, seams, network, log, onRole, onRemoved, onStopping } = this.#options;
    const { process } = this;
    let tries = host.isManager ? 0 : random.below(host.managers.length);
    // To the manager in its own process first; another one each time.
    const next = () => {
      const others = host.managers.filter((name) => name !== host.name);
      const all = host.isManager ? [host.name, ...others] : host.managers;
      return all[tries++ % all.length] ?? host.name;
    };
    return createAgent({
      nodeId: host.nodeId,
      bootId: host.bootId,
      clock: this.#clock,
      random,
      log,
      engine: new EngineLink(seams.engine(host.engine), process, host.muteness, (id) => {
        const taskId = taskIdOf(host.engine.container(id)?.inspect().Config.Labels);
        if (taskId !== undefined) onStopping(taskId);
      }),
      transport: network.transport({ process, link: host.link }, next),
      network: host.balancers.networkOf(process, random, (facts) => {
        host.networkFacts = facts;
      }),
      onTold: ({ role, managers }) => {
        host.managers = managers.map(({ address }) => address.split('.')[0] ?? '');
        onRole(role);
      },
      onRemoved,
      describeMore: () => ({ Internal: { Ruche: host.runs } }),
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
