import type { Cancel, Instant } from '../../../base/index.ts';
import { heartbeatPeriodMs, type Node, type NodeId, workerHeartbeatPeriodMs } from '../../../model/index.ts';
import type { Changed, Commit } from '../../../store/index.ts';
import type { DispatcherOptions } from '../options.ts';
import { HeartbeatDeadlines, TIMEOUT_PERIODS } from './heartbeat-deadlines.ts';
import {
  HEARTBEAT_FAILURE,
  HOST_UNREACHABLE,
  hasExclusiveTask,
  LEADERSHIP_CHANGED,
  lossOf,
  markedDown,
  needsSteadySession,
  UNKNOWN_HEARTBEAT_FAILURE,
  withoutSession,
} from './node-states.ts';
import { NodeWriter } from './node-writer.ts';

/** A node that has lost its manager gets twice the normal heartbeat timeout, as in Docker Swarm. */
const GRACE_PERIODS = 6;

/**
 * The minimum grace period. Agents back off for up to 8 s between attempts, and an attempt can take 5 s, so a short
 * heartbeat period alone would mark live nodes as down.
 */
const MIN_GRACE_MS = 15_000;

/**
 * When at least this many nodes need a new manager, their TLS handshakes and assignments can take longer than the grace
 * period. It is then extended until no node has reconnected for `MIN_GRACE_MS`, but at most to the limit below.
 */
export const MASS_RECONNECT_NODES = 100;
export const MAX_MASS_RECONNECT_MS = 300_000;

/** The interval for checking which managers are reachable. */
const POLL_INTERVAL_MS = 1_000;

/**
 * Raft's report on its members can be this many milliseconds older than the store. A manager that has just returned can
 * therefore register a session while it is still reported as silent. A manager that fails is reported later than this.
 */
const MEMBER_STATUS_LAG_MS = 500;

/** While managers are behind, one may be silent for up to this long. Releasing its nodes needlessly would cost two writes for each. */
const MAX_TOLERATED_SILENCE_MS = 5_000;

/** An expired deadline is postponed in steps of this length while the probe of the manager's host is pending. */
const PROBE_WAIT_MS = 50;

/**
 * How long a manager's host must have been silent before its node gets the message `HOST_UNREACHABLE`. With the default
 * heartbeat period, the node is marked down at this time anyway.
 */
const HOST_SILENCE_MS = 3_000;

/** A running host refuses a connection to any closed port. Firewalls are most likely to admit this one from a manager. */
const PROBE_PORT = 2377;

const MANAGER_UNREACHABLE = "the node's manager is unreachable; node is currently trying to find new manager";

export interface UnownedNodesOptions
  extends Pick<
    DispatcherOptions,
    'nodeId' | 'view' | 'proposer' | 'clock' | 'storeNow' | 'uptimeNow' | 'log' | 'load' | 'heartbeatMsPerNode'
  > {
  /** Returns the managers that are active Raft members from this leader's view, including itself. */
  readonly managers: () => ReadonlySet<string>;
  /** Returns the milliseconds since this leader, or the previous leader's followers, last heard from a manager. */
  readonly silentMs: (manager: NodeId) => number;
  /** Reports within a second whether the host at an address with a port responds. Without it, every host counts as dead. */
  readonly isHostRunning?: (address: string) => Promise<boolean>;
}

/**
 * Runs on the leader and tracks the nodes that have no session owner. They get a grace period to find another manager
 * and are then marked down.
 *
 * This class writes a node only while its `Internal.SessionOwner` is unset or unreachable. A manager that opens a
 * session with the node takes over from it.
 */
export class UnownedNodes {
  readonly #options: UnownedNodesOptions;
  readonly #writer: NodeWriter;
  /** Owned nodes, grouped by session owner. */
  readonly #nodesByOwner = new Map<NodeId, Set<NodeId>>();
  readonly #reconnectDeadlines: HeartbeatDeadlines;
  /** Deadlines for the nodes of unreachable managers. They get no grace period, unless their host proves to be running. */
  readonly #managerNodeDeadlines: HeartbeatDeadlines;
  /** The unreachable managers whose hosts are being probed. */
  readonly #probing = new Set<NodeId>();
  /** The nodes with exclusive tasks whose grace period has ended, and the state of the probe of their hosts. */
  readonly #writerProbes = new Map<NodeId, { isPending: boolean }>();
  /** The nodes whose hosts have answered either kind of probe. */
  readonly #runningHosts = new Set<NodeId>();
  /** The unreachable managers whose hosts have not responded to the probe. */
  readonly #silentHosts = new Set<NodeId>();
  /** Nodes whose deadline has expired, each with the number of nodes that were missing at that time. */
  readonly #expired = new Map<NodeId, number>();
  /** The uptime at which each manager last registered a session, for those that have done so since the last poll. */
  readonly #registeredAt = new Map<NodeId, Instant>();
  #managers: ReadonlySet<string> = new Set();
  #cancelPoll: Cancel | undefined;
  #massReconnectUntil: Instant = Number.NEGATIVE_INFINITY;
  #lastReconnectAt: Instant = Number.NEGATIVE_INFINITY;

  constructor(options: UnownedNodesOptions) {
    this.#options = options;
    this.#writer = new NodeWriter({ ...options, desiredNode: (node) => this.#desiredNode(node) });
    this.#reconnectDeadlines = new HeartbeatDeadlines({
      ...options,
      graceMs: () => options.load.graceMs,
      onExpired: (nodeId, missingNodes) => this.#onGraceExpired(nodeId, missingNodes),
    });
    this.#managerNodeDeadlines = new HeartbeatDeadlines({
      ...options,
      graceMs: () => options.load.extraTimeoutMs,
      onExpired: (nodeId, missingNodes) => {
        if (this.#probing.has(nodeId)) this.#managerNodeDeadlines.set(nodeId, PROBE_WAIT_MS, this.#periodOf(nodeId));
        else this.#onExpired(nodeId, missingNodes);
      },
    });
  }

  /** Starts tracking when this manager becomes the leader. Scanning 10,000 nodes takes 10 ms. */
  start(): void {
    this.#writer.start();
    for (const node of this.#options.view.list('node')) this.#track(node);
    this.#pollManagers();
  }

  stop(): void {
    this.#cancelPoll?.();
    this.#cancelPoll = undefined;
    this.#writer.stop();
    this.#reconnectDeadlines.clear();
    this.#managerNodeDeadlines.clear();
    this.#nodesByOwner.clear();
    this.#expired.clear();
    this.#writerProbes.clear();
    this.#silentHosts.clear();
    this.#registeredAt.clear();
  }

  /** Must be called for every commit, in the event loop turn that applied it. */
  onCommit({ changes }: Commit): void {
    if (this.#cancelPoll === undefined) return;
    for (const changed of changes) if (changed.table === 'node') this.#onNodeChanged(changed);
  }

  #onNodeChanged({ before, after }: Pick<Extract<Changed, { table: 'node' }>, 'before' | 'after'>): void {
    const { SessionOwner } = before?.Internal ?? {};
    if (before !== undefined && SessionOwner !== undefined && SessionOwner !== after?.Internal.SessionOwner)
      this.#nodesByOwner.get(SessionOwner)?.delete(before.ID);
    const newOwner =
      after?.Internal.SessionID === before?.Internal.SessionID ? undefined : after?.Internal.SessionOwner;
    if (newOwner !== undefined) this.#registeredAt.set(newOwner, this.#options.uptimeNow());
    if (after !== undefined && this.#isOwned(after) && this.#reconnectDeadlines.has(after.ID))
      this.#lastReconnectAt = this.#options.uptimeNow();
    if (after !== undefined) this.#track(after);
    else if (before !== undefined) this.#forget(before.ID);
  }

  #track({ ID, Internal: { SessionOwner }, Status }: Node): void {
    if (Status.State === 'down' || SessionOwner !== undefined) this.#forget(ID);
    if (SessionOwner !== undefined) {
      const owned = this.#nodesByOwner.get(SessionOwner) ?? new Set();
      this.#nodesByOwner.set(SessionOwner, owned.add(ID));
    } else if (Status.State !== 'down' && !this.#isTracked(ID)) {
      this.#setDeadline(ID, false);
      this.#writer.sync(ID);
    }
  }

  #pollManagers(): void {
    this.#managers = this.#liveManagers();
    for (const [owner, nodeIds] of this.#nodesByOwner) {
      if (this.#managers.has(owner)) continue;
      this.#nodesByOwner.delete(owner);
      for (const nodeId of nodeIds) {
        // A demoted manager has left Raft, but its process still runs, and its agent looks for another manager.
        const isManagerNode = nodeId === owner && this.#options.view.get('node', nodeId)?.Spec.Role === 'manager';
        this.#setDeadline(nodeId, isManagerNode);
        if (isManagerNode) void this.#probeHost(nodeId);
        this.#writer.sync(nodeId);
      }
    }
    for (const nodeId of this.#silentHosts) this.#writer.sync(nodeId);
    this.#cancelPoll = this.#options.clock.after(POLL_INTERVAL_MS, () => this.#pollManagers());
  }

  /** Returns the active Raft members, and the managers that have proved to be alive more recently than Raft reports. */
  #liveManagers(): ReadonlySet<string> {
    const { managers, uptimeNow, load, silentMs } = this.#options;
    const live = new Set(managers());
    for (const [manager, at] of this.#registeredAt) if (uptimeNow() - at <= MEMBER_STATUS_LAG_MS) live.add(manager);
    this.#registeredAt.clear();
    const toleratedMs = Math.min(load.extraTimeoutMs, MAX_TOLERATED_SILENCE_MS);
    for (const owner of this.#nodesByOwner.keys()) {
      const ownerSilentMs = silentMs(owner);
      if (ownerSilentMs > 0 && ownerSilentMs < toleratedMs) live.add(owner);
    }
    return live;
  }

  /** Gives a manager's node the grace period if only its daemon has failed, because its containers then still run. */
  async #probeHost(nodeId: NodeId): Promise<void> {
    const { view, isHostRunning } = this.#options;
    const address = view.get('node', nodeId)?.ManagerStatus?.Addr;
    if (isHostRunning === undefined || address === undefined) return;
    this.#probing.add(nodeId);
    const isRunning = await isHostRunning(address);
    this.#probing.delete(nodeId);
    if (!this.#managerNodeDeadlines.has(nodeId)) return;
    if (!isRunning) {
      this.#silentHosts.add(nodeId);
      return;
    }
    this.#managerNodeDeadlines.delete(nodeId);
    this.#runningHosts.add(nodeId);
    this.#setDeadline(nodeId, false);
  }

  #setDeadline(nodeId: NodeId, isManagerNode: boolean): void {
    const periodMs = this.#periodOf(nodeId);
    if (isManagerNode) {
      const remainingMs = Math.max(0, TIMEOUT_PERIODS * periodMs - this.#options.silentMs(nodeId));
      this.#managerNodeDeadlines.set(nodeId, remainingMs, periodMs);
    } else this.#reconnectDeadlines.set(nodeId, Math.max(MIN_GRACE_MS, GRACE_PERIODS * periodMs), periodMs);
    if (this.#reconnectDeadlines.size === MASS_RECONNECT_NODES)
      this.#massReconnectUntil = this.#options.uptimeNow() + MAX_MASS_RECONNECT_MS;
  }

  #periodOf(nodeId: NodeId): number {
    const { view, heartbeatMsPerNode } = this.#options;
    if (needsSteadySession(view, nodeId)) return heartbeatPeriodMs(view.cluster()?.Spec ?? {});
    return workerHeartbeatPeriodMs(view, heartbeatMsPerNode);
  }

  #isTracked(nodeId: NodeId): boolean {
    return this.#reconnectDeadlines.has(nodeId) || this.#managerNodeDeadlines.has(nodeId) || this.#expired.has(nodeId);
  }

  #forget(nodeId: NodeId): void {
    this.#reconnectDeadlines.delete(nodeId);
    this.#managerNodeDeadlines.delete(nodeId);
    this.#expired.delete(nodeId);
    this.#runningHosts.delete(nodeId);
    this.#silentHosts.delete(nodeId);
    this.#writerProbes.delete(nodeId);
  }

  #onGraceExpired(nodeId: NodeId, missingNodes: number): void {
    const until = Math.min(this.#massReconnectUntil, this.#lastReconnectAt + MIN_GRACE_MS);
    const remainingMs = until - this.#options.uptimeNow();
    const postpone = (delayMs: number) => this.#reconnectDeadlines.set(nodeId, delayMs, this.#periodOf(nodeId));
    if (remainingMs > 0) postpone(remainingMs);
    else if (this.#awaitsWriterProbe(nodeId)) postpone(PROBE_WAIT_MS);
    else this.#onExpired(nodeId, missingNodes);
  }

  /**
   * Probes the host of a node with exclusive tasks once, and reports whether the result is pending. If the node's daemon has died while
   * its manager was away, no manager saw its connection close. Its containers then still run, and nothing enforces their leases.
   */
  #awaitsWriterProbe(nodeId: NodeId): boolean {
    const known = this.#writerProbes.get(nodeId);
    if (known !== undefined) return known.isPending;
    const { view, isHostRunning } = this.#options;
    const host = view.get('node', nodeId)?.Status.Addr;
    if (isHostRunning === undefined || !host) return false;
    if (!hasExclusiveTask(view, nodeId)) return false;
    const probe = { isPending: true };
    this.#writerProbes.set(nodeId, probe);
    void isHostRunning(host.includes(':') ? `[${host}]:${PROBE_PORT}` : `${host}:${PROBE_PORT}`).then((isRunning) => {
      probe.isPending = false;
      if (isRunning && this.#writerProbes.get(nodeId) === probe) this.#runningHosts.add(nodeId);
    });
    return true;
  }

  #onExpired(nodeId: NodeId, missingNodes: number): void {
    const node = this.#options.view.get('node', nodeId);
    if (node === undefined) return;
    // The node's manager was only briefly unreachable.
    if (this.#isOwned(node)) {
      this.#track(node);
      return;
    }
    this.#options.log.warn({ nodeId }, 'node lost');
    this.#expired.set(nodeId, missingNodes);
    this.#writer.sync(nodeId);
  }

  #isOwned({ Internal: { SessionOwner } }: Node): boolean {
    return SessionOwner !== undefined && this.#managers.has(SessionOwner);
  }

  #desiredNode(node: Node): Node | undefined {
    const { State } = node.Status;
    if (State === 'down' || this.#isOwned(node)) return undefined;
    const missingNodes = this.#expired.get(node.ID);
    if (missingNodes !== undefined) {
      const message = State === 'unknown' ? UNKNOWN_HEARTBEAT_FAILURE : HEARTBEAT_FAILURE;
      // A host that has left keeps running, and its daemon stops the tasks.
      const isRunningWithoutDaemon = this.#runningHosts.has(node.ID) && !node.Internal.HasLeft;
      const hasLostDaemon = isRunningWithoutDaemon || lossOf(node) === 'daemon';
      const cause = { By: this.#options.nodeId, LostCount: missingNodes };
      return markedDown(
        node,
        message,
        hasLostDaemon ? { ...cause, HasLostDaemon: true } : cause,
        this.#options.storeNow(),
      );
    }
    const { SessionOwner } = node.Internal;
    if (SessionOwner !== undefined) return withoutSession(node, 'unknown', MANAGER_UNREACHABLE);
    if (State === 'ready') return withoutSession(node, 'unknown', LEADERSHIP_CHANGED);
    const isHostLost = this.#silentHosts.has(node.ID) && this.#options.silentMs(node.ID) >= HOST_SILENCE_MS;
    if (isHostLost) return lossOf(node) === 'host' ? undefined : withoutSession(node, State, HOST_UNREACHABLE);
    // The host has responded again, or an earlier leader made the observation.
    return lossOf(node) === 'host' ? withoutSession(node, State, LEADERSHIP_CHANGED) : undefined;
  }
}
