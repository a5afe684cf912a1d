import {
  assert,
  type Cancel,
  type Clock,
  type Instant,
  messageOf,
  type Random,
  RucheError,
  type Stopwatch,
  withTimeout,
} from '../base/index.ts';
import type { KeyedCertificate } from '../ca/index.ts';
import {
  createLoops,
  demoteNode,
  type LeaderJob,
  type Loop,
  putIfUnchanged,
  type QuarantineReport,
} from '../control/index.ts';
import {
  clockOffsetMs,
  entriesForSlowFollowers,
  heartbeatPeriodMs,
  type KindName,
  kindNames,
  kinds,
  type ManagerProbe,
  type NetworkId,
  type Node,
  type NodeId,
  type NodeState,
  oldSnapshots,
  type PortProber,
  type RucheVersion,
  snapshotInterval,
  type TaskState,
} from '../model/index.ts';
import type { Status } from '../raft/index.ts';
import {
  type ClientChannel,
  type Leadership,
  type ManagerLog,
  type NextTurn,
  nextTurn,
  openRaftClient,
  type ReplicatedLog,
  replicationError,
  type SnapshotHooks,
  StoreStateMachine,
} from '../replication/index.ts';
import type { LoadReport, ManagerConnection } from '../rpc/index.ts';
import { type Commit, type Outcome, Store, type Transaction, type View } from '../store/index.ts';
import { forceNewCluster } from './bootstrap.ts';
import {
  ClusterLoad,
  DelayMeter,
  Dispatcher,
  NO_CONTACT,
  type Peer,
  type QueryLoad,
  type QueryManager,
  UnownedNodes,
} from './dispatcher/index.ts';
import { managerError } from './errors.ts';
import { JobRunner } from './job-runner.ts';
import { LeaderContact } from './leader-contact.ts';
import { LoopRunner } from './loop-runner.ts';
import { Admission, CertificateIssuer, MemberReconciler, RaftMembers, RemoteManagers } from './membership/index.ts';
import { Proposer } from './proposer.ts';
import { StoreClock } from './store-clock.ts';
import { UptimeClock } from './uptime-clock.ts';
import { AddressWarnings, warnOnEvictionPause, warnOnSubnetOverlaps, warnOnVolumeAffinity } from './warnings.ts';

/** How long an error response waits to learn which managers are online. */
const PROBE_TIMEOUT_MS = 1_500;

/** How long `waitForOtherManagers` waits for one that does not respond. */
const REPLICATION_TIMEOUT_MS = 3_000;

export interface ManagerOptions extends SnapshotHooks {
  readonly nodeId: NodeId;
  /** The IPC channel to the Raft driver, which runs in another thread. */
  readonly channel: ClientChannel;
  /** The first transaction of a new swarm. It is ignored if a cluster already exists. */
  readonly bootstrap?: Transaction;
  /** After quorum is permanently lost, makes this manager continue alone in this epoch (see `nextEpoch`). */
  readonly forceNewClusterEpoch?: number;
  /** The Ruche version of this manager. Tests override it. */
  readonly runs?: RucheVersion;
  readonly clock: Clock;
  /** The wall clock for certificate validity. Defaults to `clock`. */
  readonly wall?: Pick<Clock, 'now'>;
  /** Returns this manager's certificate, which it presents to an external CA. */
  readonly credentials?: (() => KeyedCertificate) | undefined;
  /** Without it, this manager admits no node to an encrypted cluster. */
  readonly portProber?: PortProber | undefined;
  readonly random: Random;
  readonly log: ManagerLog;
  /** Called once if the state can no longer be trusted. The process must then exit. */
  readonly onFatal: (error: Error) => void;
  /** Defaults to all loops in `control/`. Tests override it. */
  readonly loops?: readonly Loop[];
  /** The jobs that do I/O while this manager is the leader. */
  readonly jobs?: readonly LeaderJob[];
  /** Measures the time from proposing each entry until it is applied locally. */
  readonly timeCommit?: Stopwatch;
  readonly onQuarantined?: (report: QuarantineReport) => void;
  /**
   * Called once when this manager has been removed from the Raft cluster. It no longer runs control loops, and its
   * agent has no session. The daemon then stops the manager and continues in the node's new role, usually as a worker.
   * The Raft log may be deleted only after that.
   */
  readonly onRemoved?: () => void;
  /** Called when a snapshot has replaced the contents of `view`, so commit listeners have missed some commits. */
  readonly onRestored?: () => void;
  /** Like a listener of `watch`, but it also receives the commits that are replayed from the Raft log during startup. */
  readonly onApplied?: (commit: Commit, view: View) => void;
  readonly nextTurn?: NextTurn;
  /** Queries another manager about whether its nodes have applied a change. Absent if there are no other managers. */
  readonly queryManager?: QueryManager;
  /** Queries the load of another manager. Absent if there are no other managers. */
  readonly queryLoad?: QueryLoad;
  /** Tells a manager whose daemon has crashed from one whose host is dead. It must not reject. */
  readonly isHostRunning?: (address: string) => Promise<boolean>;
  /** Returns the share of this manager's heap limit that is in use. */
  readonly heapPercent?: () => number;
  /** The maximum number of tasks per assignments message. Tests use it to force smaller chunks. */
  readonly maxChunkTasks?: number;
  /** Tests use it to give a small cluster the heartbeat period of a large one. See `workerHeartbeatPeriodMs`. */
  readonly heartbeatMsPerNode?: number | undefined;
}

/** A plain-data snapshot of a manager's operational statistics. */
export interface ManagerStats {
  readonly log: Status;
  /** Counts by observed state. States with no objects may be missing. */
  readonly tasks: ReadonlyMap<TaskState, number>;
  readonly nodes: ReadonlyMap<NodeState, number>;
  /** The number of objects of each kind that sets `countInMetrics`. */
  readonly objects: ReadonlyMap<KindName, number>;
  /** The number of agent sessions on this manager. */
  readonly sessions: number;
  /** The slowest manager, during lasting overload. */
  readonly overloadedManager: NodeId | undefined;
  /** The share of each manager's heap limit that is in use. */
  readonly heapPercents: ReadonlyMap<NodeId, number>;
}

/**
 * Recovers the state and starts a manager. Resolves once the manager is serving as the leader or following another
 * manager. If startup fails, nothing is left running.
 *
 * @throws {RucheError} `cluster-state-empty` if the Raft log contains no cluster and `bootstrap` is not set. Errors
 *   from the Raft log are passed through.
 */
export async function startManager(options: ManagerOptions): Promise<Manager> {
  const yieldTurn = options.nextTurn ?? nextTurn;
  const store = new Store();
  const { onApplied } = options;
  if (onApplied !== undefined) watchSafely(store, options.log, (commit) => onApplied(commit, store));
  const machine = new StoreStateMachine(store, yieldTurn, options.runs);
  const storeClock = new StoreClock(options.clock, store);
  const { promise: removal, resolve: onRemoved } = Promise.withResolvers<void>();
  const { channel, clock, onFatal, isSnapshotRequested, onSnapshot = () => undefined } = options;
  const driverSettings = () => {
    const spec = store.cluster()?.Spec ?? {};
    return {
      storeTime: storeClock.now(),
      snapshotInterval: snapshotInterval(spec),
      entriesForSlowFollowers: entriesForSlowFollowers(spec),
      oldSnapshots: oldSnapshots(spec),
      isSnapshotRequested: isSnapshotRequested?.() === true,
    };
  };
  const log = await openRaftClient({
    channel,
    machine,
    clock,
    nextTurn: yieldTurn,
    keepalive: driverSettings,
    onFatal,
    onRemoved,
    onSnapshot,
  });
  const members = new RaftMembers(options.nodeId, log);
  if (options.onRemoved !== undefined) void removal.then(options.onRemoved);
  options.log.info({ index: store.index, ...log.recovery, term: log.leadership().term }, 'state recovered');
  const manager = new Manager(options, { store, storeClock, machine, log, members, removal, yieldTurn });
  try {
    await manager.start(options.bootstrap, options.forceNewClusterEpoch);
  } catch (error) {
    await manager.stop();
    throw error;
  }
  return manager;
}

function watchSafely(store: Store, log: ManagerLog, listener: (commit: Commit) => void): Cancel {
  return store.onCommit((commit) => {
    try {
      listener(commit);
    } catch (error) {
      log.error({ index: commit.index, error: messageOf(error) }, 'watcher failed');
    }
  });
}

interface ManagerDependencies {
  readonly store: Store;
  readonly storeClock: StoreClock;
  readonly machine: StoreStateMachine;
  readonly log: ReplicatedLog;
  readonly members: RaftMembers;
  /** Resolves when this manager has been removed from the Raft cluster. */
  readonly removal: Promise<void>;
  readonly yieldTurn: NextTurn;
}

/** A swarm manager. It connects the store, the Raft log, the leader's control loops and the agent sessions. */
export class Manager {
  readonly #members: RaftMembers;
  readonly #removal: Promise<void>;
  readonly #probeManager: (
    id: NodeId,
    index: number,
    limit: { timeoutMs: number; signal?: AbortSignal },
  ) => Promise<unknown>;
  readonly #addressWarnings = new AddressWarnings();
  readonly #memberReconciler: MemberReconciler;
  readonly #nodeId: NodeId;
  readonly #logger: ManagerLog;
  readonly #store: Store;
  readonly #raftLog: ReplicatedLog;
  readonly #machine: StoreStateMachine;
  readonly #storeClock: StoreClock;
  readonly #proposer: Proposer;
  readonly #runners: readonly LoopRunner[];
  readonly #createJobRunners: () => readonly JobRunner[];
  readonly #uptime: UptimeClock;
  readonly #delays: DelayMeter;
  readonly #load: ClusterLoad;
  readonly #heapPercent: () => number;
  readonly #contact: LeaderContact;
  readonly #remoteManagers: RemoteManagers;
  /** Logs the nodes whose joins, sessions or messages were rejected. */
  readonly rejections: Admission['rejections'];
  readonly #dispatcher: Dispatcher;
  readonly #clock: Clock;
  readonly #unownedNodes: UnownedNodes;
  /** Renews the certificates of existing nodes. */
  readonly certificates: CertificateIssuer;
  readonly #cleanups: Cancel[] = [];
  /** Empty unless this manager is the leader. */
  #jobRunners: readonly JobRunner[] = [];
  #isLeader = false;
  #leaderTerm = 0;
  #isSettingClockOffset = false;
  #stopping: Promise<void> | undefined;

  constructor(
    options: ManagerOptions,
    { store, storeClock, machine, log, members, removal, yieldTurn }: ManagerDependencies,
  ) {
    const { clock, nodeId } = options;
    this.#members = members;
    this.#nodeId = nodeId;
    this.#logger = options.log;
    this.#store = store;
    this.#raftLog = log;
    this.#machine = machine;
    this.#storeClock = storeClock;
    storeClock.onApplied(false);
    this.#clock = clock;
    this.#uptime = new UptimeClock(clock);
    const uptimeNow = () => this.#uptime.now();
    const storeNow = () => this.storeNow();
    const { timeCommit } = options;
    this.#proposer = new Proposer({
      log,
      machine,
      view: store,
      clock,
      storeNow,
      nextTurn: yieldTurn,
      timeCommit,
      heapPercents: () => this.#load.heapPercents,
    });
    this.#removal = removal;
    this.#probeManager = (id, index, limit) =>
      withTimeout(clock, { what: `probing manager ${id}`, ...limit }, async (inner) =>
        options.queryManager?.(id, { index, networks: [] }, inner),
      );
    this.#remoteManagers = new RemoteManagers(store, nodeId);
    const managers = () => this.#remoteManagers.all();
    // Statuses also queue up on a manager that is cut off. It must release its nodes before the leader gives up on them.
    this.#delays = new DelayMeter(clock, () => this.#dispatcher.hasBacklog && this.leader() !== undefined);
    this.#heapPercent = options.heapPercent ?? (() => 0);
    this.#load = new ClusterLoad({
      ...options,
      view: store,
      uptimeNow,
      managers,
      ownReport: () => this.loadReport(),
      onReport: (manager, report) => this.#dispatcher.onLoadReport(manager, report),
    });
    const shared = {
      ...options,
      view: store,
      load: this.#load,
      proposer: this.#proposer,
      storeNow,
      uptimeNow,
      nextTurn: yieldTurn,
    };
    const pinView = () => machine.pause();
    this.#runners = (options.loops ?? createLoops()).map((loop) => new LoopRunner({ ...shared, pinView, loop }));
    const certificateOptions = { ...shared, wall: options.wall ?? clock, credentials: options.credentials };
    const self = { nodeId: options.nodeId, portProber: options.portProber };
    const admission = new Admission({ ...certificateOptions, managers, self });
    this.rejections = admission.rejections;
    this.#cleanups.push(() => admission.stop());
    const fence = () => ({ epoch: store.cluster()?.Internal.Epoch ?? 1, term: machine.term, index: store.index });
    const caughtUp = () => log.readBarrier();
    this.#createJobRunners = () => (options.jobs ?? []).map((job) => new JobRunner({ ...shared, caughtUp, job }));
    this.certificates = new CertificateIssuer({ ...certificateOptions, caughtUp });
    const confirmedAgoMs = () => this.#contact.confirmedAgoMs();
    this.#dispatcher = new Dispatcher({ ...shared, fence, caughtUp, confirmedAgoMs, admission, managers });
    const silentMs = (manager: NodeId) => members.silentMs(manager);
    this.#unownedNodes = new UnownedNodes({ ...shared, managers: () => members.activeMembers(), silentMs });
    this.#memberReconciler = new MemberReconciler({ ...shared, members });
    machine.onRestored(() => {
      this.#remoteManagers.onRestored();
      this.#dispatcher.onRestored();
      options.onRestored?.();
    });
    this.#contact = new LeaderContact({
      log,
      clock,
      uptimeNow,
      heartbeatPeriodMs: () => heartbeatPeriodMs(this.#store.cluster()?.Spec ?? {}),
      extraTimeoutMs: () => this.#load.extraTimeoutMs,
      onProbed: (durationMs) => this.#delays.recordBarrier(durationMs),
      onEstablished: () => this.#dispatcher.start(),
      onLost: () => this.#dispatcher.stop(NO_CONTACT),
    });
  }

  /** Writes the bootstrap entry if the store is empty and starts following leadership. `startManager` calls it. */
  async start(bootstrap: Transaction | undefined, forceNewClusterEpoch?: number): Promise<void> {
    // A sole voter becomes the leader immediately. With other voters, the state is replicated from them and no
    // bootstrap is needed.
    const isSoleVoter = this.#members.isSoleVoter();
    if (isSoleVoter) await this.#waitForLeadership();
    if (isSoleVoter) this.#storeClock.start();
    if (isSoleVoter && this.#store.cluster() === undefined) {
      if (bootstrap === undefined) throw managerError('cluster-state-empty');
      const { applied } = await this.#proposer.submit(bootstrap, 'request');
      assert(applied, 'the bootstrap transaction must apply to an empty store');
    }
    if (forceNewClusterEpoch !== undefined)
      await this.#proposer.update((view) => forceNewCluster(view, this.#nodeId, forceNewClusterEpoch));
    this.#cleanups.push(
      this.#store.onCommit((commit) => {
        // The winner of an election applies the last entries of the lost leader seconds after they were written. They
        // would set its clock back, and store time would then jump forward with the first forwarded proposal.
        const isTakingOver = this.#raftLog.leadership().role === 'candidate';
        if (!isTakingOver) this.#storeClock.onApplied(this.#contact.isEstablished);
        this.#remoteManagers.onCommit(commit);
        for (const runner of this.#runners) runner.onCommit(commit);
        for (const runner of this.#jobRunners) runner.onCommit(commit);
        this.#dispatcher.onCommit(commit);
        this.#unownedNodes.onCommit(commit);
        this.#memberReconciler.onCommit(commit);
        if (!this.#isLeader) return;
        warnOnSubnetOverlaps(commit, this.#store, this.#logger);
        warnOnEvictionPause(commit, this.#logger);
        warnOnVolumeAffinity(commit, this.#logger);
        this.#addressWarnings.onCommit(commit, this.#store, this.#logger);
      }),
      this.#raftLog.onLeadership((leadership) => this.#onLeadershipChange(leadership)),
    );
    this.#onLeadershipChange(this.#raftLog.leadership());
    this.#delays.start();
    this.#load.start();
    const contact = this.#contact.start();
    if (!isSoleVoter) return;
    await contact;
    // Wait until stale node statuses are reset, so that a node that has not reconnected is neither reported as ready
    // nor given tasks.
    await this.#dispatcher.flushNodeStatuses();
  }

  /**
   * Waits until this sole voter is the leader. Only the disk can delay that, because the vote must be persisted, so
   * this keeps waiting while the disk is hung or full.
   */
  async #waitForLeadership(): Promise<void> {
    for (;;) {
      const [barrier] = await Promise.allSettled([this.#raftLog.readBarrier()]);
      if (barrier.status === 'fulfilled') return;
      const error: unknown = barrier.reason;
      if (!(error instanceof RucheError && error.code === 'no-leader')) throw error;
      this.#logger.warn({}, 'waiting for the disk to persist the Raft vote');
    }
  }

  /** Returns the local state. It is valid only until the next `await`. */
  view(): View {
    return this.#store;
  }

  /** Streams a snapshot of the current state, which is encoded as it is read. `Store.restore` accepts this format. */
  state(): AsyncIterable<Uint8Array> {
    return this.#machine.snapshot().chunks;
  }

  /** Returns statistics for status output and metrics. This is cheap, because it does not iterate over objects. */
  stats(): ManagerStats {
    const store = this.#store;
    const { task: tasks, node: nodes } = store.states;
    return {
      log: this.#members.status(),
      tasks,
      nodes,
      objects: new Map(kindNames.filter((kind) => kinds[kind].countInMetrics).map((kind) => [kind, store.count(kind)])),
      sessions: this.#dispatcher.sessionCount,
      overloadedManager: this.#load.overloadedManager,
      heapPercents: this.#load.heapPercents,
    };
  }

  loadReport(): LoadReport {
    return { delayMs: this.#delays.delayMs, heapPercent: this.#heapPercent(), ...this.#dispatcher.sessionLoad };
  }

  /** Returns the current store time in milliseconds. */
  storeNow(): Instant {
    return this.#storeClock.now();
  }

  /** Resolves when `view()` includes all earlier commits. Rejects with `no-leader` as soon as quorum is lost. */
  async readBarrier(signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    if (this.#stopping !== undefined) throw replicationError('manager-stopping');
    await this.#raftLog.readBarrier(true);
  }

  /**
   * Proposes the transaction that `build` creates from the current view and resolves with its outcome (see `Proposer`).
   * Errors thrown by `build` propagate unchanged.
   */
  update(build: (view: View, now: Instant) => Transaction, signal?: AbortSignal): Promise<Outcome> {
    return this.#proposer.update(build, signal);
  }

  /**
   * Calls the listener for every future commit, in log order, in the event loop turn that applied it. The listener must
   * not block or throw. Its exceptions are caught and logged, because an error during apply would terminate the daemon.
   */
  watch(listener: (commit: Commit) => void): Cancel {
    return watchSafely(this.#store, this.#logger, listener);
  }

  leadership(): Leadership {
    return this.#raftLog.leadership();
  }

  /** Calls the listener after each leadership change, until canceled. */
  onLeadership(listener: (leadership: Leadership) => void): Cancel {
    return this.#raftLog.onLeadership(listener);
  }

  /** Resolves when the nodes have applied the current records of a network, or after `timeoutMs`. */
  async waitForNetwork(id: NetworkId, timeoutMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancelTimer = this.#clock.after(timeoutMs, resolve);
    this.#dispatcher.drainer.drainNetworks(new Set([id]), resolve);
    await promise;
    cancelTimer();
  }

  /** Resolves when the nodes have applied the current records of these networks, apart from those that time out. */
  async waitForNetworks(ids: readonly NetworkId[], signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const abort = () => reject(signal.reason);
    signal.addEventListener('abort', abort);
    this.#dispatcher.drainer.drainNetworks(new Set(ids), resolve);
    await promise.finally(() => signal.removeEventListener('abort', abort));
  }

  /** Probes the other managers. Unlike their stored status, the result needs no leader. */
  async probeManagers(signal: AbortSignal): Promise<readonly ManagerProbe[]> {
    const others = [...this.#store.find('node', 'has', 'managerStatus')].filter(({ ID }) => ID !== this.#nodeId);
    const probe = async (node: Node): Promise<ManagerProbe> => {
      try {
        await this.#probeManager(node.ID, 0, { timeoutMs: PROBE_TIMEOUT_MS, signal });
        return { node, state: 'has-leader' };
      } catch (error) {
        const hasResponded =
          error instanceof RucheError && (error.code === 'no-leader' || error.code === 'manager-starting');
        return { node, state: hasResponded ? 'no-leader' : 'unreachable' };
      }
    };
    return await Promise.all(others.map(probe));
  }

  /** Waits until the other reachable managers have applied everything that this one has, or time out. Never rejects. */
  async waitForOtherManagers(): Promise<void> {
    const { index } = this.#store;
    const others = [...this.#store.find('node', 'has', 'managerStatus')].filter(
      ({ ID, ManagerStatus }) => ID !== this.#nodeId && ManagerStatus?.Reachability !== 'unreachable',
    );
    await Promise.allSettled(
      others.map(({ ID }) => this.#probeManager(ID, index, { timeoutMs: REPLICATION_TIMEOUT_MS })),
    );
  }

  /** Returns the ID of the node that this manager believes to be the leader. */
  leader(): NodeId | undefined {
    const { role, leader } = this.#raftLog.leadership();
    // Raft member IDs are node IDs.
    return role === 'leader' ? this.#nodeId : (leader as NodeId | undefined);
  }

  /**
   * Accepts an agent connection from the network or from this process. Any manager accepts agents while it is in
   * contact with a leader. Otherwise it rejects the connection, and the agent tries the next manager listed in its
   * `session` messages.
   */
  acceptAgent(connection: ManagerConnection, peer?: Peer): void {
    this.#dispatcher.accept(connection, peer);
  }

  /** Returns the manager that owns a node's session and can therefore reach its agent. */
  sessionOwnerOf(nodeId: NodeId): NodeId | undefined {
    return this.#store.get('node', nodeId)?.Internal.SessionOwner;
  }

  get dispatcher(): Pick<Dispatcher, 'applied' | 'sessionOf' | 'sessionCount' | 'taskLogs' | 'drainer'> {
    return this.#dispatcher;
  }

  /**
   * Demotes this manager so that its daemon can leave the swarm. Resolves when it has been removed from the Raft
   * cluster, after which the caller must call `stop`. Rejects with the same errors as a demotion if the other managers
   * cannot continue without it.
   */
  async resign(signal: AbortSignal): Promise<void> {
    await this.demote(this.#nodeId, signal);
    const aborted = Promise.withResolvers<never>();
    const abort = () => aborted.reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    try {
      signal.throwIfAborted();
      await Promise.race([this.#removal, aborted.promise]);
    } finally {
      signal.removeEventListener('abort', abort);
    }
  }

  /** Demotes a manager, as `docker node demote` does. Does nothing if the node is a worker or does not exist. */
  async demote(nodeId: NodeId, signal: AbortSignal): Promise<void> {
    while (this.#store.get('node', nodeId)?.Spec.Role === 'manager') {
      await this.readBarrier(signal);
      await this.update((view) => demoteNode(view, nodeId), signal);
    }
  }

  /** Closes sessions, stops the loops, flushes writes and closes the Raft log. Agents keep running their tasks. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    const reason = 'this manager is stopping';
    for (const runner of [...this.#runners, ...this.#jobRunners]) runner.stop();
    const hasContact = this.#contact.isEstablished;
    this.#contact.stop();
    this.#delays.stop();
    this.#load.stop();
    if (hasContact) await this.#dispatcher.disconnect(reason);
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
    this.#stopLeading();
    this.#dispatcher.stop(reason);
    this.#proposer.close();
    this.#uptime.stop();
    await this.#raftLog.close();
  }

  #onLeadershipChange({ role, term }: Leadership): void {
    // Leadership was lost and regained. Another leader may have made changes in between, so restart the loops.
    if (this.#isLeader && term !== this.#leaderTerm) this.#stopLeading();
    if (role === 'leader' && !this.#isLeader) {
      this.#isLeader = true;
      this.#leaderTerm = term;
      this.#storeClock.start((offsetMs) => void this.#setClockOffset(offsetMs));
      this.#unownedNodes.start();
      this.#memberReconciler.start();
      this.#jobRunners = this.#createJobRunners();
      for (const runner of [...this.#runners, ...this.#jobRunners]) runner.start();
    } else if (role !== 'leader') this.#stopLeading();
  }

  /** Makes timestamps follow this leader's wall clock. After a failure, the store clock calls this again. */
  async #setClockOffset(ClockOffsetMs: number): Promise<void> {
    const cluster = this.#store.cluster();
    if (cluster === undefined || this.#isSettingClockOffset) return;
    this.#isSettingClockOffset = true;
    const stepMs = ClockOffsetMs - clockOffsetMs(this.#store);
    try {
      const updated = { ...cluster, Internal: { ...cluster.Internal, ClockOffsetMs } };
      const { applied } = await this.#proposer.submit(putIfUnchanged('cluster', updated), 'control');
      if (applied) this.#logger.info({ stepMs }, "adjusted the cluster's timestamps to this manager's clock");
    } catch (error) {
      this.#logger.warn({ stepMs, error: messageOf(error) }, "failed to adjust the cluster's timestamps");
    } finally {
      this.#isSettingClockOffset = false;
    }
  }

  #stopLeading(): void {
    this.#storeClock.stop();
    if (!this.#isLeader) return;
    this.#isLeader = false;
    this.#unownedNodes.stop();
    this.#memberReconciler.stop();
    for (const runner of [...this.#runners, ...this.#jobRunners]) runner.stop();
    this.#jobRunners = [];
    this.#proposer.dropControlProposals();
  }
}
