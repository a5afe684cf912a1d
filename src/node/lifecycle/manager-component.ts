import { type Cancel, type Clock, type Instant, messageOf, withTimeout } from '../../base/index.ts';
import { createLeaderJobs, type ExamineNode, type ImageResolver, type UsageReader } from '../../control/index.ts';
import { fetchExcerpt, History } from '../../history/index.ts';
import type { PublishChallenge } from '../../ingress/index.ts';
import { type Manager, nextEpoch, type QueryManager, startManager } from '../../manager/index.ts';
import type { ClusterInternal, Node, NodeId } from '../../model/index.ts';
import { HEAP_PROBLEM_PERCENT } from '../../model/index.ts';
import { heapUsagePercent, replaceFile } from '../../os/index.ts';
import { type ManagerLog, PeerTracker, RaftThread } from '../../replication/index.ts';
import { isHostRunning, managerLoad, networksSync, type Peers, type RemoteManager } from '../../rpc/index.ts';
import type { Commit, Transaction } from '../../store/index.ts';
import { bindHost } from '../address.ts';
import { AutolockReconciler } from '../identity/autolock.ts';
import type { NodeIdentity } from '../identity/node-identity.ts';
import { EXPIRY_GRACE_MS } from '../identity/peer-authorization.ts';
import type { MemberContext } from '../member-context.ts';
import { openApiTunnel } from './api-tunnels.ts';
import { createLeaderIo, type TaskLogs, tailReader } from './leader-io.ts';
import type { MemberFile } from './member-file.ts';
import { rucheVersion } from './node-description.ts';
import type { SwarmDirectory } from './swarm-directory.ts';

export interface ManagerComponentOptions {
  readonly member: MemberFile;
  readonly directory: SwarmDirectory;
  readonly identity: NodeIdentity;
  readonly peers: Peers;
  readonly imageResolver: ImageResolver;
  readonly taskLogs: TaskLogs;
  readonly readTaskUsage: UsageReader;
  readonly examineNode: ExamineNode;
  readonly publishChallenge: PublishChallenge;
  /** The manager addresses that the cluster last reported. */
  readonly managers: readonly RemoteManager[];
  /** The first Raft entry, if this node is bootstrapping a new swarm. */
  readonly bootstrap?: Transaction | undefined;
  readonly onCommit: (commit: Commit) => void;
  /** Persists a change to the member file. */
  readonly persist: (change: Partial<MemberFile>) => Promise<void>;
  /** Called when this manager has been removed from the Raft cluster. */
  readonly onRemoved: () => void;
  /** Called when the store has caught up with the cluster and there is a leader. */
  readonly onCurrent: () => void;
  /** Called, possibly several times, when the Raft log or the store cannot continue. */
  readonly onFatal: (error: Error) => void;
  /** Called when another manager does not accept this node as a manager. */
  readonly onForbidden: (by: NodeId) => void;
}

interface Running extends Pick<ManagerComponentOptions, 'identity' | 'peers' | 'onCurrent'> {
  readonly clock: Clock;
  readonly manager: Manager;
  readonly history: History;
  readonly thread: RaftThread;
  readonly peerTracker: PeerTracker;
  readonly syncStore: () => Promise<void>;
  readonly autolock: AutolockReconciler;
}

/** The part of a node that only managers run: the Raft thread, the cluster state, and the listener for other nodes. */
export class ManagerComponent {
  /** Resolves when the store is as up to date as it can be; see `coalescedReadBarrier`. */
  readonly syncStore: () => Promise<void>;
  readonly #running: Running;
  /** Whether the store is up to date with the cluster. */
  #isCurrent = false;
  #currentSince: Instant;
  #hasStopped = false;
  #cancel: Cancel = () => undefined;

  private constructor(running: Running) {
    this.#running = running;
    this.syncStore = running.syncStore;
    const { manager, clock } = running;
    this.#currentSince = clock.now();
    // A single manager is the leader from the start.
    this.#setCurrent(manager.leadership().role === 'leader');
    manager.onLeadership(({ role, leader }) => {
      if (role === 'leader' || leader !== undefined || !this.#isCurrent) return;
      this.#setCurrent(false);
      void this.#catchUp();
    });
    void this.#catchUp();
  }

  /** Starts the component, and leaves nothing running if it rejects. */
  static async start(context: MemberContext, options: ManagerComponentOptions): Promise<ManagerComponent> {
    const { peers, identity, onCommit, managers } = options;
    const { clock, log } = context;
    let running: Running | undefined;
    const history = await openHistory(context, options);
    const thread = await startThread(context, options, () => running?.syncStore());
    const connections = combinedDisconnector(peers, thread);
    const onRestored = () => {
      running?.peerTracker.onRestored();
      clock.after(DISCONNECT_GRACE_MS, () => connections.reauthorize());
    };
    try {
      identity.useLog(thread);
      const manager = await openManager(context, options, thread, history, onRestored);
      history.start(manager);
      const peerTracker = new PeerTracker(manager.view(), managers, (peerState) => thread.setPeerState(peerState));
      const syncStore = coalescedReadBarrier(() => manager.readBarrier(), clock);
      manager.watch((commit) => peerTracker.onCommit(commit));
      manager.watch((commit) => disconnectRevoked(commit, connections, clock));
      manager.watch(onCommit);
      trackFeatureLevel(manager, options.member, { persist: options.persist, log });
      const autolock = new AutolockReconciler({ identity, manager, clock, log });
      const { onCurrent } = options;
      running = { clock, identity, peers, onCurrent, manager, history, thread, peerTracker, syncStore, autolock };
      return new ManagerComponent(running);
    } catch (error) {
      await history.close();
      // Other nodes may have connected already, and they have no reason to disconnect.
      await thread.abort('the manager failed to start');
      throw error;
    }
  }

  get manager(): Manager {
    return this.#running.manager;
  }

  get history(): History {
    return this.#running.history;
  }

  get isCurrent(): boolean {
    return this.#isCurrent;
  }

  /** Whether other managers may still have certificates that expired while there was no leader to renew them. */
  get isInExpiryGrace(): boolean {
    return !this.#isCurrent || this.#running.clock.now() < this.#currentSince + EXPIRY_GRACE_MS;
  }

  /** Applies the node's current certificate and roots to new connections. */
  renew(isRenewed: boolean): void {
    const { identity, thread } = this.#running;
    thread.renew({ identity: identity.identity(), roots: identity.roots() }, isRenewed);
  }

  /** Records the manager addresses that the cluster reported. */
  setManagers(managers: readonly RemoteManager[]): void {
    this.#running.peerTracker.setAddresses(managers);
  }

  /** Stops the manager. Connections stay open, so that final messages can be sent. */
  async stop(): Promise<void> {
    this.#hasStopped = true;
    this.#cancel();
    await this.#running.autolock.stop();
    await this.manager.stop().finally(() => this.#running.history.close());
  }

  /** Closes the Raft thread and its listener. Resolves when the peers have closed their last connection. */
  closeListener(): Promise<void> {
    return this.#running.thread.close();
  }

  /** Terminates the Raft thread without waiting for its connections. Call `stop` first. */
  abort(reason: string): Promise<void> {
    return this.#running.thread.abort(reason);
  }

  #setCurrent(isCurrent: boolean): void {
    this.#isCurrent = isCurrent;
    this.#running.peerTracker.setCurrent(isCurrent);
  }

  async #catchUp(): Promise<void> {
    const { clock } = this.#running;
    const [read] = await Promise.allSettled([this.manager.readBarrier()]);
    if (this.#hasStopped) return;
    if (read.status === 'fulfilled') {
      this.#setCurrent(true);
      this.#currentSince = clock.now();
      this.#running.onCurrent();
      // Until now, managers were authorized by the root CA alone.
      this.#running.peers.reauthorize();
    } else this.#cancel = clock.after(CATCH_UP_RETRY_MS, () => void this.#catchUp());
  }
}

/** The delay between catch-up attempts. Each attempt also waits several seconds for a leader. */
const CATCH_UP_RETRY_MS = 200;

type Disconnector = Pick<Peers, 'disconnect' | 'disconnectUnauthorized' | 'reauthorize'>;

/** Disconnects peers from both the node's connections and the Raft thread's separate ones. */
function combinedDisconnector(peers: Disconnector, thread: Disconnector): Disconnector {
  // Defer to a microtask, so that the thread has the updated node first and does not accept it again.
  const both = (action: (target: Disconnector) => void): void => {
    action(peers);
    queueMicrotask(() => action(thread));
  };
  return {
    disconnect: (nodeId, reason) => both((target) => target.disconnect(nodeId, reason)),
    disconnectUnauthorized: (nodeId) => both((target) => target.disconnectUnauthorized(nodeId)),
    reauthorize: () => both((target) => target.reauthorize()),
  };
}

/** The thread listens before it opens the Raft log, so that a port conflict is reported before any write. */
function startThread(
  { log, metrics }: MemberContext,
  options: ManagerComponentOptions,
  catchUp: () => Promise<void> | undefined,
): Promise<RaftThread> {
  const { member, directory, identity, peers, managers, bootstrap, onForbidden, onFatal } = options;
  const { dataKey, olderDataKeys = [] } = identity.keys;
  const { nodeId, forceNewCluster = false, listenHost, advertiseHost, listenPort: port } = member;
  return RaftThread.start({
    nodeId,
    clusterId: identity.certificateInfo.clusterId,
    shouldBootstrap: bootstrap !== undefined,
    forceNewCluster,
    epoch: member.epoch,
    listen: { host: bindHost(listenHost, advertiseHost), port },
    logDirectory: directory.logDirectory,
    dataKey,
    olderDataKeys,
    credentials: { identity: identity.identity(), roots: identity.roots() },
    // A manager that is starting with force-new-cluster must not accept any of the former managers.
    peerState: { cluster: undefined, nodes: [], isCurrent: forceNewCluster, addresses: managers },
    syncs: metrics.syncs.memory,
    ...{ peers, log, catchUp, onForbidden, onFatal },
  });
}

function openHistory(
  { clock, log }: MemberContext,
  { member: { nodeId }, directory, peers, taskLogs }: ManagerComponentOptions,
): Promise<History> {
  return History.open({
    nodeId,
    clock,
    log,
    directory: directory.historyDirectory,
    replaceFile,
    readTail: tailReader(taskLogs),
    fetchExcerpt: (manager, range, signal) =>
      fetchExcerpt({ clock, openTunnel: (inner) => openApiTunnel(peers, nodeId, manager, inner) }, range, signal),
  });
}

function openManager(
  { clock, wall, random, log, metrics, version, leaderIo, configuration, node }: MemberContext,
  {
    member,
    identity,
    bootstrap,
    onRemoved,
    onFatal,
    peers,
    imageResolver,
    taskLogs,
    readTaskUsage,
    examineNode,
    publishChallenge,
  }: ManagerComponentOptions,
  thread: RaftThread,
  history: History,
  onRestored: () => void,
): Promise<Manager> {
  const { nodeId, forceNewCluster = false, epoch = nextEpoch(1, wall.now()) } = member;
  const startup = { ...(bootstrap && { bootstrap }), ...(forceNewCluster && { forceNewClusterEpoch: epoch }) };
  const snapshots = {
    // A snapshot replaces the data that is encrypted with a key that was stored in plaintext.
    credentials: () => identity.identity(),
    isSnapshotRequested: () => identity.keys.olderDataKeys !== undefined,
    onSnapshot: () => {
      history.onSnapshotWritten();
      identity
        .onSnapshot()
        .catch((error: unknown) => log.warn({ error: messageOf(error) }, 'failed to discard the older data keys'));
    },
  };
  const queryManager: QueryManager = async (manager, change, signal) =>
    (await peers.call(manager, networksSync, change, { signal })).index;
  const ports = { clock, wall, random, log, channel: thread.channel, runs: rucheVersion(version), queryManager };
  const hooks = { timeCommit: metrics.timeCommit, onRestored, onRemoved, onFatal };
  const started: Promise<Manager> = startManager({
    portProber: node.network.status.portProber,
    nodeId,
    isHostRunning,
    heapPercent: () => heapUsagePercent(HEAP_PROBLEM_PERCENT),
    queryLoad: (manager, signal) => peers.call(manager, managerLoad, undefined, { signal }),
    ...ports,
    ...startup,
    ...snapshots,
    ...hooks,
    onApplied: (commit, view) => history.record(commit, view),
    jobs: createLeaderJobs({
      ...createLeaderIo(
        wall,
        taskLogs,
        imageResolver,
        readTaskUsage,
        examineNode,
        publishChallenge,
        configuration.runDirectory,
      ),
      ...leaderIo,
      waitForNetworks: async (ids, signal) => await (await started).waitForNetworks(ids, signal),
    }),
  });
  return started;
}

interface FeatureLevelOptions {
  readonly persist: (change: Partial<MemberFile>) => Promise<void>;
  readonly log: Pick<ManagerLog, 'info' | 'warn'>;
}

/**
 * Copies the cluster's feature level to the member file, now and whenever it rises. A version that does not support the
 * level may be unable to read the Raft log at all.
 */
export function trackFeatureLevel(
  manager: Pick<Manager, 'view' | 'watch'>,
  member: MemberFile,
  { persist, log }: FeatureLevelOptions,
): void {
  let persistedLevel = member.featureLevel ?? 0;
  const check = (): void => {
    const { FeatureLevel: featureLevel, FeatureVersion: featureVersion } =
      manager.view().cluster()?.Internal ?? NO_FEATURE_LEVEL;
    // A manager that is catching up replays older levels first.
    if (featureLevel <= persistedLevel) return;
    if (persistedLevel > 0) log.info({ featureLevel }, "the swarm's feature level was raised");
    persistedLevel = featureLevel;
    persist({ featureLevel, ...(featureVersion !== undefined && { featureVersion }) }).catch((error: unknown) =>
      log.warn({ error: messageOf(error) }, 'failed to persist the feature level'),
    );
  };
  check();
  // Check after every commit, because a level that arrives in a snapshot has no commit of its own.
  manager.watch(check);
}

/** Used until the manager has the cluster state. */
const NO_FEATURE_LEVEL: Pick<ClusterInternal, 'FeatureLevel' | 'FeatureVersion'> = { FeatureLevel: 0 };

/** How long a node has to receive its removal notice or use its new certificate before it is disconnected. */
const DISCONNECT_GRACE_MS = 500;

/**
 * Closes the connections of nodes that a commit removed or demoted, and connections that use a replaced certificate.
 * Their open streams were authorized under the earlier state.
 */
export function disconnectRevoked(
  { changes }: Commit,
  peers: Pick<Peers, 'disconnect' | 'disconnectUnauthorized'>,
  clock: Clock,
): void {
  for (const changed of changes) {
    if (changed.table !== 'node' || changed.before === undefined) continue;
    const nodeId = changed.id as NodeId; // The change is in the node table.
    const { before, after } = changed;
    if (after === undefined)
      clock.after(DISCONNECT_GRACE_MS, () => peers.disconnect(nodeId, 'the node was removed from the swarm'));
    else if (before.Internal.Role === 'manager' && after.Internal.Role === 'worker')
      peers.disconnect(nodeId, 'the node is no longer a manager');
    else if (hasReplacedCertificate(before, after))
      clock.after(DISCONNECT_GRACE_MS, () => peers.disconnectUnauthorized(nodeId));
  }
}

function hasReplacedCertificate({ Internal: { Certificates: before = [] } }: Node, { Internal: after }: Node): boolean {
  if (before === after.Certificates) return false;
  const listed = new Set(after.Certificates?.map(({ Fingerprint }) => Fingerprint));
  return before.some(({ Fingerprint }) => !listed.has(Fingerprint));
}

/** A leader responds within milliseconds. This timeout keeps callers from waiting long when there is no leader. */
const READ_BARRIER_TIMEOUT_MS = 2_000;

/**
 * Returns a function that waits until the local store has everything that was committed before the call, or until the
 * read barrier fails or times out. It never rejects. Calls made while a barrier is in flight share the next barrier.
 */
export function coalescedReadBarrier(readBarrier: () => Promise<void>, clock: Clock): () => Promise<void> {
  let running: Promise<void> | undefined;
  let next: Promise<void> | undefined;
  const read = (): Promise<void> => {
    const barrier = withTimeout(clock, { timeoutMs: READ_BARRIER_TIMEOUT_MS, what: 'the read barrier' }, () =>
      readBarrier(),
    );
    running = Promise.allSettled([barrier]).then(() => {
      running = undefined;
    });
    return running;
  };
  return () => {
    if (running === undefined) return read();
    next ??= running.then(() => {
      next = undefined;
      return read();
    });
    return next;
  };
}
