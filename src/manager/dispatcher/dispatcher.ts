import { messageOf } from '../../base/index.ts';
import { heartbeatPeriodMs, type Node, type NodeId, type TaskId } from '../../model/index.ts';
import type { Fence, LoadReport, LogOptions, LogRecord, ManagerConnection } from '../../rpc/index.ts';
import type { Changed, Commit } from '../../store/index.ts';
import { AssignmentPublisher } from './assignments/publisher.ts';
import { EndpointDrainer } from './endpoints/drainer.ts';
import { LivenessTracker } from './liveness/tracker.ts';
import { AdmissionQueue } from './load/admission-queue.ts';
import { SessionBalancer } from './load/session-balancer.ts';
import { taskLogs } from './logs/task-logs.ts';
import type { DispatcherOptions, Peer } from './options.ts';
import { ConnectionAcceptor } from './sessions/acceptor.ts';
import { ClusterInfoPublisher } from './sessions/cluster-info.ts';
import { CertificatePublisher } from './sessions/ingress-certificates.ts';
import { SessionManager } from './sessions/session-manager.ts';
import { SessionTable } from './sessions/session-table.ts';
import { StatusUpdater } from './sessions/status-updates.ts';

/** The manager's side of agent sessions. It starts and stops its components and passes store changes to them. */
export class Dispatcher {
  readonly #options: DispatcherOptions;
  readonly #sessions = new SessionTable();
  readonly #acceptor: ConnectionAcceptor;
  readonly #queue: AdmissionQueue;
  readonly #balancer: SessionBalancer;
  readonly #sessionManager: SessionManager;
  readonly #liveness: LivenessTracker;
  readonly #assignments: AssignmentPublisher;
  readonly #clusterInfo: ClusterInfoPublisher;
  readonly #certificates: CertificatePublisher;
  readonly #statuses: StatusUpdater;
  /** Removes the endpoints of stopping tasks from the load balancers. */
  readonly drainer: EndpointDrainer;
  #isRunning = false;

  constructor(options: DispatcherOptions) {
    this.#options = options;
    const shared = { ...options, sessions: this.#sessions };
    this.#liveness = new LivenessTracker({
      ...shared,
      onTimeout: (nodeId) => this.#sessionManager.evict(nodeId, 'heartbeat failure'),
    });
    this.#assignments = new AssignmentPublisher({
      ...shared,
      onFailed: (session, reason) => this.#sessionManager.close(session, reason),
    });
    this.#clusterInfo = new ClusterInfoPublisher(shared);
    this.#certificates = new CertificatePublisher(shared);
    this.#statuses = new StatusUpdater(options);
    this.drainer = new EndpointDrainer({
      ...options,
      subscribers: (network) => this.#assignments.subscribers(network),
      sessionOf: (nodeId) => this.#sessions.get(nodeId),
      notifyDrained: (nodeId, tasks) => this.#sessions.get(nodeId)?.send({ kind: 'drained', tasks }),
    });
    this.#sessionManager = new SessionManager({
      ...shared,
      liveness: this.#liveness,
      assignments: this.#assignments,
      clusterInfo: this.#clusterInfo,
      certificates: this.#certificates,
      drainer: this.drainer,
      statuses: this.#statuses,
    });
    this.#queue = new AdmissionQueue(options);
    this.#balancer = new SessionBalancer({ ...shared, move: (session, to) => this.#sessionManager.move(session, to) });
    this.#acceptor = new ConnectionAcceptor({
      ...options,
      queue: this.#queue,
      registered: (nodeId) => this.#liveness.synced(nodeId),
      sessionManager: this.#sessionManager,
      isRunning: () => this.#isRunning,
    });
  }

  /** Starts accepting agents. The manager calls it whenever it gains contact with a leader. */
  start(): void {
    this.#isRunning = true;
    this.#clusterInfo.reset();
    this.#assignments.start();
    this.drainer.start();
    this.#statuses.start();
    this.#liveness.start();
  }

  /** Closes all sessions. The agents keep their tasks running and look for another manager. */
  stop(reason: string): void {
    this.#isRunning = false;
    this.#sessionManager.closeAll(reason);
    this.#acceptor.resetAllRateLimits();
    this.#assignments.stop();
    this.#certificates.clear();
    this.drainer.clear();
    this.#liveness.stop();
    this.#statuses.stop();
  }

  /** Closes all sessions and records their nodes as disconnected. A graceful shutdown calls it before `stop`. */
  async disconnect(reason: string): Promise<void> {
    this.#isRunning = false;
    const nodeIds = [...this.#sessions.keys()];
    this.#sessionManager.closeAll(reason);
    await this.#liveness.markDisconnected(nodeIds);
  }

  /** Resolves when every pending write of a node's status has been attempted once. */
  flushNodeStatuses(): Promise<void> {
    return this.#liveness.flushed();
  }

  /** Takes over a connection from an agent or from a joining node. */
  accept(connection: ManagerConnection, peer: Peer = {}): void {
    this.#acceptor.accept(connection, peer);
  }

  /** Must be called synchronously for every commit. */
  onCommit(commit: Commit): void {
    if (!this.#isRunning) return;
    for (const changed of commit.changes) {
      try {
        this.#onChange(changed);
      } catch (error) {
        // An uncaught error would be fatal for the state machine and would skip the remaining changes.
        const { table, id } = changed;
        this.#options.log.error(
          { index: commit.index, table, id, error: messageOf(error) },
          'failed to dispatch commit',
        );
      }
    }
    this.#assignments.flushSoon();
    if (this.#clusterInfo.haveManagersChanged) this.drainer.onManagersChanged();
    this.drainer.onCommit();
    this.#clusterInfo.onCommit(commit);
    this.#certificates.onCommit(commit);
  }

  /** Resynchronizes every agent after a snapshot has replaced the contents of the store. */
  onRestored(): void {
    this.#assignments.start();
    this.drainer.start();
    for (const session of [...this.#sessions.values()]) {
      const node = this.#options.view.get('node', session.nodeId);
      if (node === undefined) {
        this.#onNodeRemoved(session.nodeId);
        continue;
      }
      this.#sessionManager.onNodeChanged(undefined, node);
      if (!session.isClosed) this.#sessionManager.sendFullState(session, node);
    }
  }

  /** Returns the position of the newest assignments that the node's agent has acknowledged. */
  applied(nodeId: NodeId): Fence | undefined {
    return this.#sessions.get(nodeId)?.applied;
  }

  /** Streams a task's logs from its node. Rejects with `node-logs-unavailable` if the agent is unreachable. */
  taskLogs(
    nodeId: NodeId,
    taskId: TaskId,
    options: LogOptions,
    signal: AbortSignal,
  ): AsyncGenerator<readonly LogRecord[]> {
    const isDown = (this.#options.view.get('node', nodeId)?.Status.State ?? 'down') === 'down';
    return taskLogs(this.#sessions, { nodeId, taskId, isDown }, options, signal);
  }

  /** Returns the ID of the node's session with this manager. */
  sessionOf(nodeId: NodeId): string | undefined {
    return this.#sessions.get(nodeId)?.id;
  }

  get sessionCount(): number {
    return this.#sessions.size;
  }

  get sessionLoad(): Omit<LoadReport, 'delayMs'> {
    return { sessions: this.#sessions.size, deferredNodes: this.#queue.deferredNodes, isAccepting: this.#isRunning };
  }

  /** Whether task statuses arrive faster than they are written. */
  get hasBacklog(): boolean {
    return this.#statuses.hasBacklog;
  }

  /** Moves some sessions to the other manager if it has far fewer. */
  onLoadReport(manager: NodeId, report: LoadReport): void {
    this.#balancer.onReport(manager, report);
  }

  #onChange(changed: Changed): void {
    this.#assignments.onChange(changed);
    this.#liveness.onChange(changed);
    if (changed.table === 'task') {
      if (this.#sessions.has(changed.after?.NodeID)) this.drainer.onTaskChanged(changed);
    } else if (changed.table === 'node') {
      this.#onNodeChanged(changed.before, changed.after);
    } else if (changed.table === 'cluster') {
      const { before, after } = changed;
      if (before !== undefined && after !== undefined && heartbeatPeriodMs(after.Spec) < heartbeatPeriodMs(before.Spec))
        this.#liveness.announceShorterPeriod();
    }
  }

  #onNodeChanged(before: Node | undefined, after: Node | undefined): void {
    if (before !== undefined && after !== undefined) this.#allowPlannedReconnect(before, after);
    if (after?.Internal.SessionID !== undefined && after.Internal.SessionID !== before?.Internal.SessionID)
      this.#queue.forget(after.ID);
    if (after !== undefined) this.#sessionManager.onNodeChanged(before, after);
    else if (before !== undefined) this.#onNodeRemoved(before.ID);
    this.drainer.onNodeChanged(before, after);
  }

  /** Keeps a routine operation that replaces the node's session from counting as a failure or as flapping. */
  #allowPlannedReconnect(before: Node, after: Node): void {
    const isDemoted = before.Internal.Role === 'manager' && after.Internal.Role === 'worker';
    const willReconnect = isDemoted || hasNewCertificate(before, after);
    if (willReconnect) this.#liveness.expectReconnect(after.ID);
    // The node's daemon or its manager has stopped.
    const isReleased = before.Status.State === 'ready' && ['disconnected', 'unknown'].includes(after.Status.State);
    if (willReconnect || isReleased) this.#acceptor.resetRateLimit(after.ID);
  }

  #onNodeRemoved(nodeId: NodeId): void {
    this.#sessionManager.onNodeRemoved(nodeId);
    this.#acceptor.resetRateLimit(nodeId);
  }
}

function hasNewCertificate({ Internal: before }: Node, { Internal: after }: Node): boolean {
  if (before.Certificates === after.Certificates) return false;
  const known = new Set(before.Certificates?.map(({ Fingerprint }) => Fingerprint));
  return (after.Certificates ?? []).some(({ Fingerprint }) => !known.has(Fingerprint));
}
