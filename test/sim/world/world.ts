import { AssertionFailed, type Cancel, messageOf, type Random, RucheError } from '../../../src/base/index.ts';
import type { Manager } from '../../../src/manager/index.ts';
import { type NodeId, type NodeRole, newId } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { Request } from '../plan/request.ts';
import { hostNames, type Scenario } from '../plan/scenario.ts';
import { type Micros, ms, type Process, pick, randomStream, Timeline, Trace } from '../virtual/index.ts';
import { Client } from '../workload/client.ts';
import { Ledger } from '../workload/ledger.ts';
import { bootstrapTransaction } from './bootstrap.ts';
import { ClusterData } from './cluster-data.ts';
import { Daemon } from './daemon.ts';
import { formatChange } from './format-change.ts';
import { shortId } from './format-message.ts';
import { type Backup, Host } from './host.ts';
import { ManagerCalls } from './manager-calls.ts';
import { MemberNetwork } from './member-network.ts';
import { Network } from './network.ts';
import type { Observer } from './observer.ts';
import { buildNode, Registrar } from './registrar.ts';
import type { Seams } from './seams.ts';
import { initialVersion, installRequiredVersion } from './versions.ts';

/** Delay before systemd restarts a daemon that has exited. */
const RESTART_DELAY: Micros = ms(1_000);

const TICK_INTERVAL: Micros = ms(1_000);

/** An invariant violation. */
export interface Failure {
  readonly invariant: string;
  readonly text: string;
  readonly atMs: number;
}

export interface WorldOptions {
  readonly scenario: Scenario;
  readonly seams: Seams;
  readonly onLine?: (line: string) => void;
}

/** A running manager. */
export interface RunningManager {
  readonly host: Host;
  readonly manager: Manager;
  readonly process: Process;
}

/** A simulated cluster on virtual time: hosts, their daemons, the network, a client, and observers. */
export class World {
  readonly scenario: Scenario;
  readonly timeline: Timeline;
  readonly trace: Trace;
  readonly network: Network;
  /** The Raft network between managers. */
  readonly members: MemberNetwork;
  readonly hasSeveralManagers: boolean;
  readonly hosts = new Map<string, Host>();
  readonly client: Client;
  readonly ledger = new Ledger();
  readonly data = new ClusterData(
    (nodeId) =>
      [...this.#daemons.keys()].find(
        (host) => host.nodeId === nodeId && host.link.partitionedUntil <= this.timeline.now,
      ),
    ({ ID, Description }) => this.hosts.get(Description?.Hostname ?? '')?.respondToProbe(ID) ?? 'silent',
  );
  /** Coverage counters for faults, requests, responses, log events and rare branches. */
  readonly counts = new Map<string, number>();
  readonly observers: Observer[] = [];
  failure: Failure | undefined;
  /** The time by which the cluster has recovered from the last graceful restart of a daemon. */
  restartingUntil: Micros = 0;
  /** The most recent backup. */
  backup: Backup | undefined;
  /**
   * Called when a leader starts serving after a force-new-cluster. Its state may lack changes that were observed
   * earlier.
   */
  onEpoch: () => void = () => undefined;
  readonly #calls: ManagerCalls;
  readonly seams: Seams;
  readonly #daemons = new Map<Host, Daemon>();
  /** The manager that is considered the leader. It may not know yet that it has been deposed. */
  #leader: Manager | undefined;
  #leaderTerm = 0;
  #leaderEpoch = 1;
  #stopWatching: Cancel = () => undefined;
  /** The last state of the previous leader. */
  #lastView: View | undefined;
  #isBootstrapped = false;
  readonly #idRandom: Random;
  readonly #registrar: Registrar;
  /** Selects the manager that receives each client request. */
  readonly #clientRandom: Random;

  constructor({ scenario, seams, onLine }: WorldOptions) {
    const { seed, plan } = scenario;
    this.scenario = scenario;
    this.seams = seams;
    this.timeline = new Timeline(randomStream(seed, 'order'));
    this.trace = new Trace(this.timeline, onLine);
    const trace = (source: string, text: string) => this.trace.record(source, text);
    const count = (text: string) => this.count(text);
    this.network = new Network({ timeline: this.timeline, random: randomStream(seed, 'network'), seams, trace, count });
    this.#clientRandom = randomStream(seed, 'client choice');
    this.#idRandom = randomStream(seed, 'ids');
    const { managers, workers } = hostNames(plan);
    this.hasSeveralManagers = managers.length > 1;
    this.members = new MemberNetwork({ timeline: this.timeline, random: randomStream(seed, 'members'), count });
    this.#calls = new ManagerCalls({ timeline: this.timeline, random: randomStream(seed, 'calls'), count });
    for (const name of [...managers, ...workers]) {
      const host = new Host({
        name,
        // A new ID can be cast to any ID type.
        nodeId: newId(this.#idRandom) as NodeId,
        isManager: managers.includes(name),
        version: initialVersion(seed, plan),
        seed,
        timeline: this.timeline,
        random: randomStream(seed, `disk ${name}`),
        skipSync: seams.skipSync,
        onContainer: (eventHost, event) => {
          trace(
            eventHost.name,
            `container ${event.kind} ${event.labels['com.docker.swarm.task.name'] ?? shortId(event.id)}`,
          );
          for (const observer of this.observers) observer.onContainerEvent?.(eventHost, event);
        },
        count,
      });
      this.hosts.set(name, host);
    }
    const initialManagers = [...this.hosts.values()]
      .filter(({ isManager }) => isManager)
      .map(({ nodeId, name }) => ({ nodeId, address: `${name}.sim` }));
    for (const host of this.hosts.values()) host.managers = initialManagers;
    const server = () => pick(this.#clientRandom, [...this.managers()]);
    this.#registrar = new Registrar({
      timeline: this.timeline,
      random: randomStream(seed, 'registrar'),
      managers: () => this.managers(),
      onJoined: (host) => this.start(host),
    });
    const { respondsEarly } = seams;
    this.client = new Client({
      ledger: this.ledger,
      random: randomStream(seed, 'client'),
      server,
      trace,
      count,
      respondsEarly,
    });
  }

  /** Starts the simulation. The first manager bootstraps the cluster, and the other hosts then join. */
  startCluster(): void {
    const [bootstrapHost] = this.hosts.values();
    if (bootstrapHost !== undefined) this.start(bootstrapHost);
    const tick = () => {
      for (const observer of this.observers) observer.onTick?.(this.view());
      this.timeline.after(TICK_INTERVAL, tick);
    };
    this.timeline.after(TICK_INTERVAL, tick);
  }

  host(name: string): Host | undefined {
    return this.hosts.get(name);
  }

  /** Returns the leader's view of the state. */
  view(): View | undefined {
    return this.#leader?.view();
  }

  /** Resolves when the manager has applied everything that was committed before this call. */
  readBarrier({ manager, process }: RunningManager): Promise<void> {
    return process.receive(this.seams.readBarrier(manager));
  }

  /** Yields all running managers, both leaders and followers. */
  *managers(): Generator<RunningManager> {
    for (const [host, { manager, process }] of this.#daemons)
      if (manager !== undefined && process.isAlive) yield { host, manager, process };
  }

  /** Returns the host of the manager that is considered the leader. */
  leader(): Host | undefined {
    for (const { host, manager } of this.managers()) if (manager === this.#leader) return host;
    return undefined;
  }

  /** Submits a client request. For a node removal, it also records the role in which the host will rejoin. */
  submit(request: Request): void {
    const host = request.kind === 'removeNode' ? this.hosts.get(request.node) : undefined;
    if (host !== undefined && request.kind === 'removeNode') host.rejoinRole = request.rejoinAs;
    this.client.send(request);
  }

  daemon(host: Host): Daemon | undefined {
    return this.#daemons.get(host);
  }

  /**
   * Returns the time since which no fault has affected the host or any manager. Invariants measure their deadlines from
   * this time.
   */
  faultFreeSince(host?: Host): Micros {
    let since = host?.faultFreeFrom ?? 0;
    for (const other of this.hosts.values()) if (other.isManager) since = Math.max(since, other.faultFreeFrom);
    return since;
  }

  count(text: string): void {
    this.counts.set(text, (this.counts.get(text) ?? 0) + 1);
  }

  /** Records an invariant violation, which ends the run. Only the first violation is kept. */
  fail(invariant: string, text: string): void {
    if (this.failure !== undefined) return;
    this.failure = { invariant, text, atMs: this.timeline.now / 1000 };
    this.trace.record('invariant', `${invariant}: ${text}`);
  }

  /** Starts the host's daemon. Like systemd, it keeps retrying while the disk is full. */
  start(host: Host): void {
    if (this.#daemons.has(host) || !host.hasPower || host.isJoining || host.isLeaving || host.isLocked) return;
    const { seed } = this.scenario;
    const daemon = new Daemon({
      host,
      timeline: this.timeline,
      random: randomStream(seed, `daemon ${host.name} ${this.counts.get('daemon started') ?? 0}`),
      network: this.network,
      seams: this.seams,
      log: this.#createLogger(host),
      bootstrap: host.isManager && !this.#isBootstrapped ? bootstrapTransaction(host, this.scenario.plan) : undefined,
      members: this.members,
      calls: this.#calls,
      data: this.data,
      heartbeatMsPerNode: this.scenario.plan.cluster.heartbeatMsPerNode,
      monitorsPool: this.scenario.events.some(({ fault }) => fault?.kind.startsWith('pool')),
      onStopping: (taskId) => {
        for (const observer of this.observers) observer.onTaskStopping?.(host, taskId);
      },
      onServing: (manager) => this.#setLeader(manager),
      onLeading: (term) => {
        for (const observer of this.observers) observer.onElected?.(host, term);
      },
      onNotLeading: (manager) => this.#clearLeader(manager),
      onFatal: (error) => this.#onFatalError(host, daemon, messageOf(error)),
      onRole: (role) => this.#onRoleChange(host, role),
      onManagerExited: (manager) => this.#detachManager(manager, host),
      onRenewed: () => host.markBusyUntil(this.timeline.now),
      onRemoved: () => this.#reprovision(host, daemon),
      onQuarantined: (text, error) => this.fail('no-quarantine', `${text}: ${messageOf(error)}`),
      onRecovered: (text) => this.count(`branch ${text}`),
    });
    this.#daemons.set(host, daemon);
    host.startedAt = this.timeline.now;
    this.count('daemon started');
    this.trace.record(host.name, 'daemon started');
    daemon.start().catch((error: unknown) => this.#onStartFailure(host, daemon, error));
  }

  /**
   * Kills the daemon without a graceful shutdown. With `resetsConnections`, the host's kernel resets the connections to
   * its peers.
   */
  kill(host: Host, { resetsConnections }: { readonly resetsConnections: boolean }): void {
    const daemon = this.#daemons.get(host);
    if (daemon === undefined) return;
    this.#daemons.delete(host);
    if (daemon.manager !== undefined) this.#detachManager(daemon.manager, host);
    for (const thread of daemon.threads) thread.kill();
    if (!resetsConnections) return;
    this.network.reset(daemon.process);
    this.members.reset(daemon.raftThread);
  }

  /** Stops the daemon gracefully and calls `onStopped` after it has exited. */
  stop(host: Host, onStopped: () => void): void {
    const daemon = this.#daemons.get(host);
    if (daemon === undefined || host.isLeaving) {
      onStopped();
      return;
    }
    daemon.process.receive(daemon.stop()).then(
      () => {
        // The daemon may have been killed or restarted in the meantime.
        if (this.#daemons.get(host) === daemon) this.kill(host, { resetsConnections: true });
        onStopped();
      },
      (error: unknown) => this.fail('stops-cleanly', `${host.name}: ${messageOf(error)}`),
    );
  }

  #setLeader(manager: Manager): void {
    const { term } = manager.leadership();
    this.#updateEpoch(manager.view());
    // A partitioned or busy manager may not know yet that a newer leader was elected.
    if (this.hasSeveralManagers && term < this.#leaderTerm) return;
    if (this.#leader !== undefined && this.#leader.leadership().term >= term) return;
    if (this.#leader !== undefined) this.#clearLeader(this.#leader);
    this.#leaderTerm = term;
    this.#leader = manager;
    for (const observer of this.observers) observer.onLeaderServing?.(this.#lastView, manager.view());
    this.#stopWatching = manager.watch((commit) => {
      for (const changed of commit.changes) {
        const text = formatChange(changed, manager.view());
        if (text !== undefined) this.trace.record('store', `${commit.index} ${text}`);
      }
      for (const observer of this.observers) observer.onCommit?.(commit, manager.view());
    });
    if (!this.#isBootstrapped) this.#joinOtherHosts(manager);
  }

  #updateEpoch(view: View): void {
    const epoch = view.cluster()?.Internal.Epoch ?? this.#leaderEpoch;
    if (epoch === this.#leaderEpoch) return;
    this.count('branch new epoch');
    [this.#leaderEpoch, this.#leaderTerm, this.#lastView] = [epoch, 0, undefined];
    for (const host of this.hosts.values()) host.markFaultyUntil(this.timeline.now);
    this.ledger.resetTo(view);
    this.onEpoch();
  }

  #clearLeader(manager: Manager): void {
    if (this.#leader !== manager) return;
    this.#stopWatching();
    this.#lastView = manager.view();
    this.#leader = undefined;
  }

  /** Registers the other hosts as nodes before their agents connect, as `swarm join` does. */
  #joinOtherHosts(manager: Manager): void {
    this.#isBootstrapped = true;
    const [, ...all] = this.hosts.values();
    const { joinWithinMs } = this.scenario.plan.cluster;
    const others = joinWithinMs === undefined ? all : all.filter(({ isManager }) => isManager);
    for (const [index, host] of all.slice(others.length).entries())
      this.#registrar.scheduleJoin(host, ms(((joinWithinMs ?? 0) * index) / all.length));
    void manager
      .update((_view, now) => ({
        preconditions: [],
        changes: others.map((host) => ({ kind: 'put', table: 'node', object: buildNode(host, now), newVersion: true })),
      }))
      .then(() => {
        for (const host of others) this.start(host);
      });
  }

  #onRoleChange(host: Host, role: NodeRole): void {
    this.count(`branch ${host.role} became a ${role}`);
    host.isManager = role === 'manager';
    host.markBusyUntil(this.timeline.now);
    this.trace.record(host.name, `role changed to ${role}`);
  }

  /** Simulates an operator who reprovisions the host of a removed node, which then joins with a new identity. */
  #reprovision(host: Host, daemon: Daemon): void {
    if (this.#daemons.get(host) !== daemon) return;
    this.count('branch removed node rejoined');
    this.rejoin(host);
  }

  /** Wipes a host whose node has been removed, and joins it with a new identity. */
  rejoin(host: Host): void {
    this.kill(host, { resetsConnections: true });
    host.reprovision(newId(this.#idRandom) as NodeId);
    this.#registrar.scheduleJoin(host);
  }

  hostOf(nodeId: NodeId | undefined): Host | undefined {
    return [...this.hosts.values()].find((host) => host.nodeId === nodeId);
  }

  /** Joins a host with a new identity and without the state of its daemon. Its volumes and its containers stay. */
  joinAsNewNode(host: Host): void {
    host.hasRejoined = true;
    host.forgetIdentity(newId(this.#idRandom) as NodeId);
    this.#registrar.scheduleJoin(host);
  }

  #detachManager(manager: Manager, host: Host): void {
    this.network.unlisten(host.name);
    this.#clearLeader(manager);
    this.client.onServerLost(manager);
  }

  #onFatalError(host: Host, daemon: Daemon, reason: string): void {
    if (this.#daemons.get(host) !== daemon) return;
    this.trace.record(host.name, `daemon exited: ${reason}`);
    this.count('branch daemon exited on a fatal error');
    const { failSync: _once, ...faults } = host.disk.faults;
    host.disk.faults = faults;
    host.markFaultyUntil(this.timeline.now + RESTART_DELAY);
    this.kill(host, { resetsConnections: true });
    this.timeline.after(RESTART_DELAY, () => this.start(host));
  }

  #onStartFailure(host: Host, daemon: Daemon, error: unknown): void {
    const isOutage = error instanceof RucheError && (error.code === 'log-disk-full' || error.code === 'log-failed');
    if (isOutage) this.#onFatalError(host, daemon, messageOf(error));
    else this.fail('daemon-starts', `${host.name}: ${messageOf(error)}`);
  }

  #createLogger(host: Host) {
    const log = (level: string) => (fields: Readonly<Record<string, unknown>>, event: string) => {
      const reason = fields.reason ?? fields.error;
      this.count(`log ${event}`);
      this.trace.record(host.name, `${level} ${event}${typeof reason === 'string' ? `: ${reason}` : ''}`);
      if (fields.code === 'version-too-old') installRequiredVersion(this, fields.nodeId);
      const isBug = fields.error instanceof AssertionFailed || internalBugMessages.has(event);
      if (level === 'error' && isBug) this.fail('no-failed-assertion', `${host.name} ${event}: ${String(reason)}`);
    };
    return { debug: () => undefined, info: log('info'), warn: log('warn'), error: log('error') };
  }
}

/** Messages that the manager and the agent log when they catch an internal bug. */
const internalBugMessages: ReadonlySet<string> = new Set([
  'loop failed',
  'leader job threw an unexpected error',
  'watcher failed',
  'failed to dispatch commit',
  'failed to send assignments',
  'loop is spinning without making progress',
  'dropped a task status that cannot be written',
  'failed to handle agent message',
  'session failed',
]);
