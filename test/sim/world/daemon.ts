import { type Agent, type AgentLog, createAgent, type SessionClusterInfo } from '../../../src/agent/index.ts';
import { assert, type Clock, type Random } from '../../../src/base/index.ts';
import type { Manager, NewCertificate } from '../../../src/manager/index.ts';
import { type AncestryProof, type NodeId, type NodeRole, type TaskId, taskIdOf } from '../../../src/model/index.ts';
import {
  AgentTransport,
  awaitHandover,
  CertificateRenewer,
  ConditionMonitor,
  engineCheck,
  isManagerNow,
  KnownManagers,
  RoleReconciler,
  type RoleReconcilerOptions,
  readHandover,
  serveAncestryProof,
  startsCheck,
  withAncestryProof,
} from '../../../src/node/index.ts';
import {
  type AgentConnection,
  certificateRenew,
  nodeAncestry,
  nodeHandover,
  nodeRole,
} from '../../../src/rpc/index.ts';
import type { Transaction } from '../../../src/store/index.ts';
import { PoolHealthMonitor } from '../../../src/volumes/index.ts';
import { createClock, Process, type Timeline } from '../virtual/index.ts';
import { agentStorage } from './agent-disk.ts';
import { issueCertificate, SimulatedIdentity } from './certificates.ts';
import type { ClusterData } from './cluster-data.ts';
import { EngineLink } from './engine-link.ts';
import type { Host } from './host.ts';
import { volumeNamesOf } from './host-volumes.ts';
import type { Caller, ManagerCalls } from './manager-calls.ts';
import { SimulatedComponent } from './manager-component.ts';
import type { MemberNetwork } from './member-network.ts';
import type { Network } from './network.ts';
import { simulatedProber } from './prober.ts';
import type { Seams } from './seams.ts';

const ADDRESSES = { advertiseHost: '', advertisePort: 0, listenHost: '', listenPort: 0 };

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
  readonly data: ClusterData;
  /** Whether the daemon probes its volume pool. Runs without faults of a pool save that work. */
  readonly monitorsPool: boolean;
  readonly heartbeatMsPerNode: number | undefined;
  /** Called when this manager becomes the leader. */
  readonly onServing: (manager: Manager) => void;
  readonly onLeading: (term: number) => void;
  readonly onNotLeading: (manager: Manager) => void;
  readonly onStopping: (taskId: TaskId) => void;
  /** Called when the process must exit because its state can no longer be trusted. */
  readonly onFatal: (error: Error) => void;
  /** Called when the node has persisted a new role. */
  readonly onRole: (role: NodeRole) => void;
  /** Called when a demoted manager has stopped, while the daemon keeps running. */
  readonly onManagerExited: (manager: Manager) => void;
  /** Called when the node has installed a new certificate. */
  readonly onRenewed: () => void;
  /** Called when the node has been removed from the cluster. */
  readonly onRemoved: () => void;
  readonly onQuarantined: (subject: string, error: unknown) => void;
  /** Reports notable conditions found during WAL recovery. */
  readonly onRecovered: (subject: 'torn WAL tail truncated' | 'snapshot restored') => void;
}

/**
 * One run of a host's daemon, from start to exit. It is the counterpart of `ActiveMember`: it connects the real agent,
 * role reconciler, certificate renewer and manager selection to a simulated disk, network and CA.
 */
export class Daemon {
  /** The main thread, which runs the store, everything that depends on it, and the agent. */
  readonly process: Process;
  /** The Raft thread, which keeps running while the main thread is busy. Each manager component has a new one. */
  raftThread: Process;
  readonly #options: DaemonOptions;
  readonly #clock: Clock;
  readonly #caller: Caller;
  readonly #identity: SimulatedIdentity;
  readonly #knownManagers: KnownManagers;
  readonly #transport: AgentTransport;
  readonly #renewer: CertificateRenewer;
  readonly #roles: RoleReconciler<SimulatedComponent>;
  readonly #conditions: ConditionMonitor;
  readonly #poolMonitor: PoolHealthMonitor;
  readonly #stopPoolMonitor = new AbortController();
  #component: SimulatedComponent | undefined;
  #agent: Agent | undefined;
  #remoteConnection: AgentConnection | undefined;
  #desiredRole: NodeRole | undefined;
  #epoch: number | undefined;
  #started: Promise<void> = Promise.resolve();
  #isStopping = false;
  #isHostShuttingDown = false;

  constructor(options: DaemonOptions) {
    const { host, timeline, seams, random, log } = options;
    this.#options = options;
    this.process = new Process(timeline, host.name);
    this.raftThread = new Process(timeline, host.name);
    host.data.interceptMark = seams.volumeMark;
    host.data.interceptSnapshots = seams.snapshotStorage;
    host.data.pool.reopen();
    this.#clock = seams.clock({ ...createClock(this.process, host.createProcessWallClock()), wall: host.wall });
    this.#caller = { process: this.process, link: host.link, clock: this.#clock };
    this.#identity = new SimulatedIdentity(host, () => this.#onRenewed());
    this.#knownManagers = new KnownManagers(host.nodeId, host.managers, random);
    this.#transport = this.#createTransport();
    this.#renewer = new CertificateRenewer({
      ...{ clock: this.#clock, wall: this.#clock, random, log, identity: this.#identity },
      createRequest: async () => ({ request: 'request', privateKey: '' }),
      requestCertificate: () => this.#requestCertificate(),
    });
    this.#roles = this.#createRoleReconciler();
    this.#conditions = new ConditionMonitor({
      clock: this.#clock,
      log,
      onChange: () => this.#agent?.checkDescription(),
    });
    this.#poolMonitor = new PoolHealthMonitor({
      clock: this.#clock,
      hasWriteFailed: () => this.process.receive(host.data.pool.hasWriteFailed()),
      countErrors: async () => host.data.pool.errorCount,
    });
    this.#poolMonitor.onChange(() => this.#agent?.checkDescription());
  }

  get threads(): readonly Process[] {
    return [this.process, this.raftThread];
  }

  get manager(): Manager | undefined {
    return this.#component?.running;
  }

  /** Resolves when the daemon is serving. Rejects if startup fails, where the real daemon would exit with an error. */
  start(): Promise<void> {
    this.#started = this.#start();
    return this.#started;
  }

  /** Has the standbys take over, as the real daemon does before it stops on a host that is shutting down. */
  async handOver(): Promise<void> {
    const { host, calls, log } = this.#options;
    await Promise.allSettled([this.#started]);
    this.#isHostShuttingDown = true;
    this.#agent?.checkDescription();
    await awaitHandover({ clock: this.#clock, log }, (signal) => {
      const [target = host.nodeId] = this.#knownManagers.rotated();
      const read = (manager: Manager) => readHandover(manager, host.nodeId, signal);
      return calls.call(this.#caller, target, nodeHandover, undefined, read);
    });
  }

  /** Shuts down gracefully, as on SIGTERM. Like the real daemon, it first lets a start in progress finish. */
  async stop(): Promise<void> {
    await Promise.allSettled([this.#started]);
    this.#isStopping = true;
    this.#roles.freeze();
    this.#stopPoolMonitor.abort();
    await this.#agent?.stop();
    this.#renewer.stop();
    this.#conditions.stop();
    await this.#roles.stop();
  }

  /** Stops a worker and its tasks, as `docker swarm leave` does. */
  async leave(): Promise<void> {
    await Promise.allSettled([this.#started]);
    this.#isStopping = true;
    this.#renewer.stop();
    this.#conditions.stop();
    await this.#roles.stop();
    await this.#agent?.leave();
  }

  /** Renews the certificate this many times in a row, as consecutive CA rotations do. */
  renewCertificate(count: number): void {
    this.#identity.pendingRenewals = count;
    this.process.post(() => this.#renewIfPending());
  }

  async #start(): Promise<void> {
    await this.#roles.start(this.#options.bootstrap);
    const engine = this.#connectEngine();
    this.#agent = this.#createAgent(engine);
    await this.#agent.start();
    this.#conditions.start([engineCheck(engine), startsCheck(this.#agent, this.#conditions)]);
    if (this.#options.monitorsPool) void this.#poolMonitor.run(this.#stopPoolMonitor.signal);
    this.#renewer.check();
  }

  #createTransport(): AgentTransport {
    const { host, network } = this.#options;
    const local = network.transport(this.#caller, () => host.name);
    const remote = network.transport(this.#caller, (suggested) => {
      const next = this.#knownManagers.next(suggested);
      return (next && this.#knownManagers.addressOf(next)?.split('.')[0]) ?? host.name;
    });
    const connect = async (signal: AbortSignal, suggested?: NodeId) => {
      this.#remoteConnection = await remote.connect(signal, suggested);
      return this.#remoteConnection;
    };
    return new AgentTransport({
      local: () => this.#roles.component && local,
      remote: { connect },
      hasOthers: () => this.#knownManagers.hasOthers,
    });
  }

  #createRoleReconciler(): RoleReconciler<SimulatedComponent> {
    const { host, timeline, log, calls, onRole } = this.#options;
    const { signal } = new AbortController();
    const queryRole = (target: NodeId) =>
      calls.call(this.#caller, target, nodeRole, undefined, async (manager) => ({
        isManager: await isManagerNow(manager, host.nodeId, signal),
      }));
    return new RoleReconciler({
      // The simulated component reports its failures to the world, and not to the reconciler.
      context: { clock: this.#clock, log, fatal: (error) => assert(false, error.message) },
      identity: this.#identity,
      knownManagers: this.#knownManagers,
      // Simulated hosts never lose their Raft log, so the reconciler calls only this method.
      peers: { call: queryRole } as RoleReconcilerOptions['peers'],
      directory: { logDirectory: 'log', hasLog: async () => true, removeLog: async () => host.deleteRaftLog() },
      member: () => ({ nodeId: host.nodeId, role: host.role, managers: host.managers, ...ADDRESSES }),
      persist: async ({ role }) => {
        if (role !== undefined && role !== host.role) onRole(role);
      },
      startManager: async ({ bootstrap, onRemoved, onCurrent }) => {
        if (!this.raftThread.isAlive) this.raftThread = new Process(timeline, host.name);
        const { process, raftThread } = this;
        const threads = { process, raftThread, clock: this.#clock };
        const component = new SimulatedComponent({ ...this.#options, ...threads, bootstrap, onRemoved, onCurrent });
        this.#component = component;
        await component.start().catch(async (error: unknown) => {
          await component.closeListener();
          throw error;
        });
        return component;
      },
      onCurrent: () => this.#roles.component && this.#renewer.check(),
      onDemoted: () => this.#desiredRole && this.#renewer.setDesired(this.#desiredRole, undefined),
    });
  }

  #requestCertificate(): Promise<NewCertificate> {
    const { host, calls, random, seams } = this.#options;
    const issue = (manager: Manager) => issueCertificate(manager, host.nodeId, random, seams);
    const { component } = this.#roles;
    if (component !== undefined && (component.isCurrent || !this.#knownManagers.hasOthers))
      return issue(component.manager);
    const target = this.#knownManagers.next() ?? host.nodeId;
    return calls.call(this.#caller, target, certificateRenew, { request: 'request' }, issue);
  }

  #onRenewed(): void {
    const reason = 'this node has a new certificate';
    this.#options.onRenewed();
    this.#roles.component?.renew(true);
    this.#remoteConnection?.close(reason);
    this.#transport.reopen(reason);
    this.#roles.reconcile();
  }

  /** A CA rotation completes only after the node has reconnected, so the next renewal waits for a session. */
  #renewIfPending(): void {
    if (this.#identity.pendingRenewals === 0 || this.#identity.isExposed) return;
    this.#identity.pendingRenewals--;
    this.#identity.isExposed = true;
    this.#renewer.check();
  }

  #onClusterInfo({ managers, role, epoch }: SessionClusterInfo): void {
    if (this.#isStopping) return;
    if (this.#knownManagers.update(managers)) this.#options.host.managers = managers;
    this.#desiredRole = role;
    this.#epoch = epoch;
    if (role === 'manager' || this.#roles.component === undefined) this.#renewer.setDesired(role, undefined);
    this.#roles.setDesired(role, undefined);
    this.#renewIfPending();
  }

  #requestAncestryProof(signal: AbortSignal): Promise<AncestryProof> {
    const { host, calls, data } = this.#options;
    const serve = (manager: Manager) => serveAncestryProof(manager, data.ioOfManager.get(manager), host.nodeId, signal);
    const targets = this.manager === undefined ? this.#knownManagers.rotated() : [host.nodeId];
    return Promise.any(targets.map((target) => calls.call(this.#caller, target, nodeAncestry, undefined, serve)));
  }

  #connectEngine(): EngineLink {
    const { host, seams, onStopping } = this.#options;
    return new EngineLink(seams.engine(host.engine), this.process, host, (id) => {
      const taskId = taskIdOf(host.engine.container(id)?.inspect().Config.Labels);
      if (taskId !== undefined) onStopping(taskId);
    });
  }

  #createAgent(engine: EngineLink): Agent {
    const { host, random, seams, log, onRemoved } = this.#options;
    const { process } = this;
    const running = host.engine.containers().filter(({ isRunning }) => isRunning);
    return createAgent({
      nodeId: host.nodeId,
      bootId: host.bootId,
      hostUptimeMs: seams.hostUptime(() => Math.floor(this.#options.timeline.now / 1000)),
      clock: this.#clock,
      random,
      log,
      engine,
      transport: this.#transport,
      network: host.loadBalancers.createAgentNetwork(process, random, (records) => {
        host.endpointRecords = records;
        if (host.installed !== undefined) this.#agent?.checkDescription();
      }),
      onClusterInfo: (info) => this.#onClusterInfo(info),
      onRemoved,
      prober: simulatedProber(host, () => this.#options.timeline.now),
      extendDescription: () => {
        const Conditions = this.#conditions.conditions;
        const pool = host.data.pool.exists && { HasPool: true as const };
        const trash = host.data.copies.hasTrashedVolumes && { HasTrash: true as const };
        const PoolHealth = this.#poolMonitor.health;
        const shutdown = this.#isHostShuttingDown && { IsShuttingDown: true as const };
        return {
          Internal: {
            Ruche: host.version,
            ...(Conditions.length > 0 && { Conditions }),
            ...pool,
            ...(PoolHealth && { PoolHealth }),
            ...trash,
            ...shutdown,
            ...host.installed?.software.describe(host),
          },
        };
      },
      checkVolume: withAncestryProof((expected, signal) => process.receive(host.data.check(expected, signal)), {
        clock: this.#clock,
        log,
        epoch: () => this.#epoch,
        requestProof: (signal) => this.#requestAncestryProof(signal),
        volumesInUseAtStart: new Set(running.flatMap(volumeNamesOf)),
      }),
      files: seams.taskFiles(host.files),
      state: seams.agentState(agentStorage(host.agentFile, process, random)),
    });
  }
}
