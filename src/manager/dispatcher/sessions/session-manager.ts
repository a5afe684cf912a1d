import { messageOf } from '../../../base/index.ts';
import { type Node, type NodeId, newId } from '../../../model/index.ts';
import type { AgentMessage } from '../../../rpc/index.ts';
import type { AssignmentPublisher } from '../assignments/publisher.ts';
import type { EndpointDrainer } from '../endpoints/drainer.ts';
import { withdrawEndpoints } from '../endpoints/withdrawal.ts';
import type { LivenessTracker } from '../liveness/tracker.ts';
import { AGENTS_GIVE_UP_MS } from '../load/cluster-load.ts';
import type { DispatcherOptions } from '../options.ts';
import type { ClusterInfoPublisher } from './cluster-info.ts';
import type { CertificatePublisher } from './ingress-certificates.ts';
import { Session, type SessionOptions } from './session.ts';
import type { SessionTable } from './session-table.ts';
import type { StatusUpdater } from './status-updates.ts';

const SUPERSEDED = 'a newer session of this node was opened';

export interface SessionManagerOptions extends DispatcherOptions {
  readonly sessions: SessionTable;
  readonly liveness: LivenessTracker;
  readonly assignments: AssignmentPublisher;
  readonly clusterInfo: ClusterInfoPublisher;
  readonly certificates: CertificatePublisher;
  readonly drainer: EndpointDrainer;
  readonly statuses: StatusUpdater;
}

/** Opens and closes agent sessions, and routes each agent message to the component that handles it. */
export class SessionManager {
  readonly #options: SessionManagerOptions;
  readonly #leaving = new WeakSet<Session>();

  constructor(options: SessionManagerOptions) {
    this.#options = options;
  }

  /** Opens a session for an authorized node. It replaces the node's previous session. */
  open(
    node: Node,
    details: Omit<SessionOptions, 'id' | 'nodeId' | 'uptimeNow'>,
    peerAddress: string | undefined,
  ): Session {
    const { sessions, liveness, clusterInfo, random, log, maxChunkTasks, fence, uptimeNow } = this.#options;
    const nodeId = node.ID;
    sessions.get(nodeId)?.close(SUPERSEDED, false);
    const session = new Session({ ...details, id: newId(random), nodeId, maxChunkTasks, uptimeNow });
    sessions.set(session);
    liveness.onSessionOpened(session);
    log.info({ nodeId, sessionId: session.id, address: peerAddress }, 'session opened');
    session.send({
      kind: 'session',
      version: 1,
      sessionId: session.id,
      epoch: fence().epoch,
      ...liveness.nextHeartbeat(session),
      ...clusterInfo.infoFor(node),
    });
    this.sendFullState(session, node);
    liveness.sync(nodeId);
    return session;
  }

  /** Sends the complete assignments, and starts draining the endpoints of the node's tasks that are due to stop. */
  sendFullState(session: Session, node: Node): void {
    this.#options.assignments.subscribe(session, node);
    this.#options.certificates.sendAll(session);
    this.#options.drainer.onSessionOpened(session.nodeId);
  }

  onMessage(session: Session, message: AgentMessage): void {
    const { liveness, assignments, drainer, statuses } = this.#options;
    if (session.isClosed) return;
    if (!('sessionId' in message) || message.sessionId !== session.id) {
      this.close(session, 'session invalid');
      return;
    }
    liveness.renewDeadline(session);
    switch (message.kind) {
      case 'heartbeat':
        this.#acknowledgeHeartbeat(session, message.sentAt);
        return;
      case 'description':
        session.description = message.description;
        liveness.sync(session.nodeId);
        return;
      case 'stopping':
        this.onClosed(session);
        // The agent waits for this acknowledgment before its daemon exits.
        void liveness.markStopped(session.nodeId).then(() => session.closeConnection('the stop was recorded'));
        return;
      case 'leaving':
        this.#onLeaving(session);
        return;
      case 'applied':
        session.recordApplied(message.fence);
        drainer.onApplied(session);
        return;
      case 'needComplete':
        assignments.onFullSyncRequest(session, message.request);
        return;
      case 'statuses':
        if (!statuses.add({ ...message, session })) this.close(session, 'the agent sent too many task statuses');
        return;
      case 'logs':
      case 'logsEnded':
        if (!session.logs.receive(message)) this.close(session, 'the agent sent more log batches than requested');
    }
  }

  /** Reconciles the local session with the session that the store records for the node. */
  onNodeChanged(before: Node | undefined, node: Node): void {
    const { sessions, liveness, clusterInfo, nodeId: self } = this.#options;
    const session = sessions.get(node.ID);
    const { SessionID, SessionOwner } = node.Internal;
    if (session !== undefined) {
      clusterInfo.onNodeChanged(session, before, node);
      this.#options.certificates.checkEntitlement(session);
      if (SessionID === session.id) {
        session.isRegistered = true;
        return;
      }
      // Only a session that was registered later supersedes this one. Any other writer did not know about it.
      if (SessionID === undefined || !session.isRegistered) {
        liveness.sync(node.ID);
        return;
      }
    }
    if (SessionOwner !== undefined && SessionOwner !== self) this.#release(node.ID, SUPERSEDED);
    else if (node.Status.State === 'down') sessions.rejectWaiters(node.ID);
  }

  onNodeRemoved(nodeId: NodeId): void {
    const { sessions, fence } = this.#options;
    sessions.get(nodeId)?.close(`node ${nodeId} was removed from the swarm`, true, fence());
    this.#release(nodeId, '');
  }

  /** Closes the node's session, if it has one, and fails the callers that are waiting for it to reconnect. */
  evict(nodeId: NodeId, reason: string): void {
    const { sessions } = this.#options;
    const session = sessions.get(nodeId);
    if (session !== undefined) this.close(session, reason);
    sessions.rejectWaiters(nodeId);
  }

  close(session: Session, reason: string): void {
    session.close(reason, false);
    this.onClosed(session);
  }

  /** Sends an agent to another manager. Its node stays ready. */
  move(session: Session, manager: NodeId): void {
    if (this.#leaving.has(session)) return;
    const reason = 'another manager has fewer sessions';
    this.#options.liveness.expectReconnect(session.nodeId);
    session.send({ kind: 'sessionEnded', reason, removed: false, retry: { manager, afterMs: 0 } });
    this.onClosed(session);
    session.closeConnection(reason);
  }

  closeAll(reason: string): void {
    const { sessions } = this.#options;
    for (const session of sessions.values()) session.close(reason, false);
    sessions.clear();
  }

  /** Handles the end of a session's connection, whichever side caused it. */
  onConnectionClosed(session: Session, isHostAlive: boolean): void {
    const { sessions, liveness } = this.#options;
    const mayReturn = sessions.get(session.nodeId) === session && !this.#leaving.has(session);
    if (mayReturn && isHostAlive) liveness.onClosedByHost(session.nodeId);
    if (mayReturn && this.#options.load.extraTimeoutMs >= AGENTS_GIVE_UP_MS) liveness.expectReconnect(session.nodeId);
    this.onClosed(session);
  }

  #acknowledgeHeartbeat(session: Session, sentAt: number | undefined): void {
    const { liveness, view, confirmedAgoMs: readAge } = this.#options;
    const confirmedAgoMs = sentAt === undefined ? undefined : readAge?.();
    const node = view.get('node', session.nodeId);
    // A node that is stored as down may already have replacements that are counting from that moment.
    const isUp = node !== undefined && node.Status.State !== 'down';
    const revoked = node?.Internal.RevokedLeases?.map(({ TaskID }) => TaskID);
    const isRenewed = sentAt !== undefined && confirmedAgoMs !== undefined && isUp;
    const lease = isRenewed && { lease: { sentAt, confirmedAgoMs, ...(revoked && { revoked }) } };
    session.send({ kind: 'heartbeatAck', ...liveness.nextHeartbeat(session), ...lease });
  }

  /** Cleans up after a session. The node's heartbeat deadline keeps running, so the node has time to reconnect. */
  onClosed(session: Session): void {
    const { sessions, assignments, drainer } = this.#options;
    session.onDisconnected();
    assignments.unsubscribe(session);
    this.#options.certificates.forget(session);
    if (sessions.get(session.nodeId) !== session) return;
    sessions.delete(session.nodeId);
    drainer.onSessionClosed(session.nodeId);
  }

  /** Drains the node's tasks and then closes the session, which is the agent's signal to stop them. */
  #onLeaving(session: Session): void {
    if (this.#leaving.has(session)) return;
    this.#leaving.add(session);
    const close = () => this.close(session, 'this node is leaving the swarm');
    withdrawEndpoints(this.#options, session.nodeId).then(
      (networks) => {
        if (!session.isClosed) this.#options.drainer.drainNetworks(networks, close);
      },
      (error: unknown) => {
        this.#options.log.warn({ nodeId: session.nodeId, error: messageOf(error) }, 'failed to drain a leaving node');
        close();
      },
    );
  }

  /** Gives up ownership of a node. */
  #release(nodeId: NodeId, reason: string): void {
    this.evict(nodeId, reason);
    this.#options.liveness.forget(nodeId);
  }
}
