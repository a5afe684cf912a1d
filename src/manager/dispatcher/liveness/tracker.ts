import type { Instant } from '../../../base/index.ts';
import {
  equalCanonical,
  heartbeatPeriodMs,
  isExclusive,
  type Node,
  type NodeId,
  workerHeartbeatPeriodMs,
} from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import { withoutImitatedTunnelKeys } from '../../tunnel-keys.ts';
import type { DispatcherOptions } from '../options.ts';
import type { Session } from '../sessions/session.ts';
import type { SessionTable } from '../sessions/session-table.ts';
import { HeartbeatDeadlines, TIMEOUT_PERIODS } from './heartbeat-deadlines.ts';
import {
  DAEMON_EXITED,
  DAEMON_STOPPED,
  HEARTBEAT_FAILURE,
  LEADERSHIP_CHANGED,
  markedDown,
  needsSteadySession,
  withoutSession,
} from './node-states.ts';
import { NodeWriter } from './node-writer.ts';

/** Heartbeat periods are shortened by up to this random fraction, so that agents that connect together drift apart. */
const HEARTBEAT_JITTER = 0.1;

/**
 * How long a node has to open a new session after a change that closes its connections. That takes a TLS handshake and
 * possibly an attempt on another manager, which can be longer than three heartbeat periods.
 */
const PLANNED_RECONNECT_MS = 15_000;

/**
 * While managers are behind, the heartbeat period grows by this share of the extra timeout, and at most by this many periods.
 * That reduces the load.
 */
const STRETCH_SHARE = 0.25;
const MAX_STRETCH_PERIODS = 2;

const FINDING_NEW_MANAGER = 'node is currently trying to find new manager';

/** Why a node has no session here. `missingNodes` counts the nodes that timed out together, including this one. */
type Absence =
  | { readonly reason: 'dispatcher-restarted' | 'disconnected' | 'daemon-stopped' | 'daemon-exited' }
  | { readonly reason: 'heartbeat-timeout'; readonly missingNodes: number };

export interface LivenessTrackerOptions extends DispatcherOptions {
  readonly sessions: SessionTable;
  /** Called when a node has missed its heartbeats, before it is marked down. It must end the node's session. */
  readonly onTimeout: (nodeId: NodeId) => void;
}

/**
 * Tracks the heartbeats of the nodes that this manager owns and writes their status to the store. A manager owns a node
 * from the moment it opens a session until the node is marked as absent or opens a session with another manager.
 */
export class LivenessTracker {
  readonly #options: LivenessTrackerOptions;
  readonly #absences = new Map<NodeId, Absence>();
  /** The time until which each node may take to reconnect; see `expectReconnect`. */
  readonly #reconnectBy = new Map<NodeId, Instant>();
  /** The nodes whose last session was closed from their side; see `onClosedByHost`. */
  readonly #closedByHost = new Set<NodeId>();
  /** Caches `needsSteadySession`, which is too expensive for every heartbeat. */
  readonly #isSteady = new Map<NodeId, boolean>();
  readonly #deadlines: HeartbeatDeadlines;
  readonly #writer: NodeWriter;

  constructor(options: LivenessTrackerOptions) {
    this.#options = options;
    this.#deadlines = new HeartbeatDeadlines({
      ...options,
      graceMs: () => options.load.graceMs,
      onExpired: (nodeId, missingNodes) => this.#onTimeout(nodeId, missingNodes),
    });
    this.#writer = new NodeWriter({ ...options, desiredNode: (node) => this.#desiredNode(node) });
  }

  /** Releases the nodes that this manager owned before it stopped to the leader. It takes 10 ms for 10,000 nodes. */
  start(): void {
    const { view, nodeId } = this.#options;
    this.#writer.start();
    for (const { ID, Internal } of view.list('node'))
      if (Internal.SessionOwner === nodeId) this.#markAbsent(ID, { reason: 'dispatcher-restarted' });
  }

  stop(): void {
    this.#absences.clear();
    this.#reconnectBy.clear();
    this.#closedByHost.clear();
    this.#isSteady.clear();
    this.#deadlines.clear();
    this.#writer.stop();
  }

  /** Must be called for every change to the store. */
  onChange({ table, id, before, after }: Changed): void {
    if (table === 'node') this.#isSteady.delete(id as NodeId);
    else if (table === 'task') {
      const nodeId = (after ?? before)?.NodeID;
      if (nodeId !== undefined) this.#isSteady.delete(nodeId);
    } else if (table === 'service' && isExclusive(before?.Spec.Labels) !== isExclusive(after?.Spec.Labels))
      this.#isSteady.clear();
  }

  onSessionOpened(session: Session): void {
    this.#absences.delete(session.nodeId);
    this.#reconnectBy.delete(session.nodeId);
    this.#closedByHost.delete(session.nodeId);
    this.renewDeadline(session);
  }

  renewDeadline({ nodeId, heartbeatPeriodMs }: Pick<Session, 'nodeId' | 'heartbeatPeriodMs'>): void {
    const reconnectMs = (this.#reconnectBy.get(nodeId) ?? 0) - this.#options.uptimeNow();
    const periodMs = Math.max(heartbeatPeriodMs, this.#configuredPeriodMs());
    this.#deadlines.set(nodeId, Math.max(TIMEOUT_PERIODS * periodMs, reconnectMs), periodMs);
  }

  /** Extends the deadline of a node that is about to replace its session, until the new session opens. */
  expectReconnect(nodeId: NodeId): void {
    const { sessions, uptimeNow } = this.#options;
    if (!this.#deadlines.has(nodeId)) return;
    this.#reconnectBy.set(nodeId, uptimeNow() + PLANNED_RECONNECT_MS);
    this.renewDeadline(sessions.get(nodeId) ?? { nodeId, heartbeatPeriodMs: 0 });
  }

  /**
   * Records that the node's host closed the connection. A dead host closes nothing, so the daemon has probably crashed, and its
   * containers still run. If the node misses its deadline, it gets the same grace period as after a graceful shutdown.
   */
  onClosedByHost(nodeId: NodeId): void {
    this.#closedByHost.add(nodeId);
  }

  /** Returns the delay until the agent's next heartbeat and its extra timeout, and records them in the session. */
  nextHeartbeat(session: Session): { readonly heartbeatPeriodMs: number; readonly extraTimeoutMs?: number } {
    const { extraTimeoutMs } = this.#options.load;
    const usualMs = this.#periodOf(session);
    const periodMs = usualMs + Math.min(MAX_STRETCH_PERIODS * usualMs, Math.floor(STRETCH_SHARE * extraTimeoutMs));
    const hasGrown = periodMs > session.heartbeatPeriodMs;
    session.setHeartbeatPeriod(periodMs, extraTimeoutMs);
    if (hasGrown) this.renewDeadline(session);
    return { heartbeatPeriodMs: this.#jittered(periodMs), ...(extraTimeoutMs > 0 && { extraTimeoutMs }) };
  }

  /**
   * Sends a new setting now to the agents whose period it shortens. The leader's grace period has already become shorter, so an
   * agent that kept the old period could notice the failure of this manager too late. A session keeps its deadline until its
   * next heartbeat, so it must not be sent a longer period here.
   *
   * A cluster that shrinks needs no announcement, because the minimum grace period covers the longest automatic period.
   */
  announceShorterPeriod(): void {
    for (const session of this.#options.sessions.values()) {
      const periodMs = this.#periodOf(session);
      if (periodMs < session.heartbeatPeriodMs)
        session.send({ kind: 'heartbeatAck', heartbeatPeriodMs: this.#jittered(periodMs) });
    }
  }

  #jittered(periodMs: number): number {
    return periodMs - this.#options.random.below(Math.floor(periodMs * HEARTBEAT_JITTER) + 1);
  }

  /** Writes the node's status and description, unless the store is up to date. */
  sync(nodeId: NodeId): void {
    this.#writer.sync(nodeId);
  }

  /** Resolves when the store is up to date for the node, or this tracker has stopped. */
  synced(nodeId: NodeId): Promise<void> {
    return this.#writer.synced(nodeId);
  }

  /** Resolves when every pending write has been attempted once. */
  flushed(): Promise<void> {
    return this.#writer.flushed();
  }

  /** Records a graceful shutdown of the node's daemon, and resolves once it is written. The leader then tracks the node. */
  markStopped(nodeId: NodeId): Promise<void> {
    this.#deadlines.delete(nodeId);
    this.#markAbsent(nodeId, { reason: 'daemon-stopped' });
    return this.#writer.synced(nodeId);
  }

  /** Makes one attempt to record that the nodes are looking for another manager, and stops writing. */
  markDisconnected(nodeIds: readonly NodeId[]): Promise<void> {
    for (const nodeId of nodeIds) this.#absences.set(nodeId, { reason: 'disconnected' });
    // The local agent stopped just before the manager, so its status may not be written yet. If it was between two
    // sessions, it could not even report the stop.
    const { nodeId: self } = this.#options;
    if (!this.#absences.has(self)) this.#absences.set(self, { reason: 'disconnected' });
    return this.#writer.writeOnce([...nodeIds, self]);
  }

  /** Stops tracking a node that this manager no longer owns. */
  forget(nodeId: NodeId): void {
    this.#deadlines.delete(nodeId);
    this.#absences.delete(nodeId);
    this.#reconnectBy.delete(nodeId);
    this.#closedByHost.delete(nodeId);
  }

  #onTimeout(nodeId: NodeId, missingNodes: number): void {
    this.#options.onTimeout(nodeId);
    if (this.#closedByHost.delete(nodeId)) {
      this.#options.log.info({ nodeId }, 'node disconnected; waiting for its daemon to return');
      this.#markAbsent(nodeId, { reason: 'daemon-exited' });
      return;
    }
    // A session that ended before it was registered leaves a deadline behind, although another manager may own the node.
    const isOwner = this.#options.view.get('node', nodeId)?.Internal.SessionOwner === this.#options.nodeId;
    if (isOwner) this.#options.log.warn({ nodeId }, 'node lost');
    this.#markAbsent(nodeId, { reason: 'heartbeat-timeout', missingNodes });
  }

  #markAbsent(nodeId: NodeId, absence: Absence): void {
    this.#absences.set(nodeId, absence);
    this.#writer.sync(nodeId);
  }

  /** Returns the session's heartbeat period while the managers keep up. */
  #periodOf({ nodeId }: Session): number {
    const { view, heartbeatMsPerNode } = this.#options;
    const isSteady = this.#isSteady.get(nodeId) ?? needsSteadySession(view, nodeId);
    this.#isSteady.set(nodeId, isSteady);
    return isSteady ? this.#configuredPeriodMs() : workerHeartbeatPeriodMs(view, heartbeatMsPerNode);
  }

  #configuredPeriodMs(): number {
    return heartbeatPeriodMs(this.#options.view.cluster()?.Spec ?? {});
  }

  /** Returns the node as it should be stored, or `undefined` if it is up to date or this manager does not own it. */
  #desiredNode(node: Node): Node | undefined {
    const { sessions, nodeId: self, storeNow } = this.#options;
    const session = sessions.get(node.ID);
    if (session !== undefined) return withSession(this.#options.view, node, session, self, storeNow());
    const absence = this.#absences.get(node.ID);
    if (absence === undefined || node.Internal.SessionOwner !== self) return undefined;
    switch (absence.reason) {
      case 'dispatcher-restarted':
        return withoutSession(node, 'unknown', LEADERSHIP_CHANGED);
      case 'disconnected':
        return withoutSession(node, 'disconnected', FINDING_NEW_MANAGER);
      case 'daemon-stopped':
        return withoutSession(node, 'disconnected', DAEMON_STOPPED);
      case 'daemon-exited':
        return withoutSession(node, 'disconnected', DAEMON_EXITED);
      case 'heartbeat-timeout':
        return markedDown(node, HEARTBEAT_FAILURE, { By: self, LostCount: absence.missingNodes }, storeNow());
    }
  }
}

function withSession(view: View, node: Node, session: Session, SessionOwner: NodeId, now: Instant): Node | undefined {
  const Addr = session.address ?? node.Status.Addr;
  const { DownSince: _downSince, MarkedDown: _markedDown, HasLeft, ...internal } = node.Internal;
  // A node that opens another session has not left after all, for example because its disk was restored.
  const left = HasLeft && internal.SessionID === session.id && { HasLeft };
  const wasAbsent = node.Status.State === 'down' || node.Status.State === 'disconnected';
  const returned = wasAbsent && { ReturnedAt: now };
  const desired: Node = {
    ...node,
    Description: withoutImitatedTunnelKeys(view, node.ID, session.description),
    Status: { State: 'ready', ...(Addr === undefined ? {} : { Addr }) },
    Internal: { ...internal, ...left, ...returned, SessionID: session.id, BootID: session.bootId, SessionOwner },
  };
  return equalCanonical(desired, node) ? undefined : desired;
}
