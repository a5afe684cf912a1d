import { messageOf, type RucheError } from '../../base/index.ts';
import {
  heartbeatPeriodMs,
  levelRefusal,
  type Node,
  type NodeId,
  newId,
  rucheVersionOf,
  type TaskId,
} from '../../model/index.ts';
import type { AgentMessage, Fence, LogOptions, LogRecord, ManagerConnection, RemoteManager } from '../../rpc/index.ts';
import type { Changed, Commit } from '../../store/index.ts';
import { managerError } from '../errors.ts';
import { AssignmentSender } from './assignments/sender.ts';
import { Withdrawals } from './endpoints/drainer.ts';
import { NetworkNews } from './endpoints/updates.ts';
import { Deadlines, PERIODS, spreadPeriodMs } from './liveness/heartbeat-deadlines.ts';
import { NodeStates } from './liveness/node-states.ts';
import { NodeWriter } from './liveness/node-writer.ts';
import { taskLogs } from './logs/task-logs.ts';
import type { DispatcherOptions, Peer } from './options.ts';
import { ClusterTerms } from './sessions/cluster-settings.ts';
import { Arrival, NO_CONTACT, type OpenSession, refuse } from './sessions/handshake.ts';
import { answerStranger } from './sessions/join-request.ts';
import { Registrations } from './sessions/registration-limiter.ts';
import { Session } from './sessions/session.ts';
import { SessionTable } from './sessions/session-table.ts';
import { StatusIntake } from './sessions/status-updates.ts';

/** Connections, with a session or on the way to one. Each costs about 20 KB and its node's share of heartbeats. */
export const MAX_CONNECTIONS = 12_000;

/** Of what goes into the store; a kernel's has 36. */
const MAX_BOOT_ID_CHARACTERS = 64;

/** This manager's side of agent sessions. */
export class Dispatcher {
  readonly #options: DispatcherOptions;
  readonly #sessions = new SessionTable();
  readonly #states: NodeStates;
  readonly #registrations: Registrations;
  /** Of nodes that had their last session here. */
  readonly #deadlines: Deadlines;
  readonly #nodes: NodeWriter;
  readonly #statuses: StatusIntake;
  readonly #assignments: AssignmentSender;
  readonly #networks: NetworkNews;
  /** Of tasks that are to be stopped from balancers. */
  readonly withdrawals: Withdrawals;
  readonly #terms: ClusterTerms;
  #toldManagers: readonly RemoteManager[] = [];
  #connections = 0;
  #isRunning = false;

  constructor(options: DispatcherOptions) {
    this.#options = options;
    this.#terms = new ClusterTerms(options.view);
    const wanted = (node: Node) => this.#states.wanted(node, this.#sessions.get(node.ID));
    this.#states = new NodeStates(options.nodeId, options.storeNow);
    this.#registrations = new Registrations(options.awakeNow);
    this.#deadlines = new Deadlines({
      ...options,
      periodMs: () => this.#periodMs(),
      onPassed: (nodeId, together) => this.#lose(nodeId, together),
    });
    this.#nodes = new NodeWriter({ ...options, wanted });
    this.#statuses = new StatusIntake(options);
    this.#assignments = new AssignmentSender({ ...options, onFailed: (session, why) => this.#end(session, why) });
    this.#networks = new NetworkNews(
      options.view,
      () => this.#sessions.values(),
      (...fact) => this.#assignments.noteFact(...fact),
    );
    this.withdrawals = new Withdrawals({
      ...options,
      followers: (network) => this.#networks.followers(network),
      tell: (nodeId, tasks) => this.#sessions.get(nodeId)?.send({ kind: 'withdrawn', tasks }),
    });
  }

  /**
   * This manager and the cluster reach each other: agents may come. Nodes whose session an earlier life of it held are let go, for the leader to
   * wait for. Walks all nodes, once: 10 ms at 10,000.
   */
  start(): void {
    this.#isRunning = true;
    this.#toldManagers = this.#options.managers();
    this.#terms.noteTold();
    this.#networks.start();
    this.withdrawals.start((nodeId) => this.#sessions.has(nodeId));
    this.#nodes.start();
    this.#statuses.start();
    for (const { ID, Internal } of this.#options.view.list('node')) {
      if (Internal.Holder !== this.#options.nodeId) continue;
      this.#states.note(ID, 'unknown');
      this.#nodes.sync(ID);
    }
  }

  /** Resolves when it was tried to write down how all nodes stand, as far as this manager knows by now. */
  nodesWritten(): Promise<void> {
    return this.#nodes.tried();
  }

  /** Ends all sessions; agents look for another manager and go on running what they run. */
  stop(reason: string): void {
    this.#isRunning = false;
    for (const session of this.#sessions.values()) session.end(reason, false);
    this.#sessions.clear();
    this.#states.clear();
    this.#registrations.clear();
    this.#assignments.clear();
    this.#networks.clear();
    this.withdrawals.clear();
    this.#deadlines.clear();
    this.#nodes.stop();
    this.#statuses.stop();
  }

  /** Ends all sessions and writes down that their nodes look for another manager. For one that still can; `stop` follows. */
  async disconnect(reason: string): Promise<void> {
    this.#isRunning = false;
    const nodeIds = [...this.#sessions.keys()];
    for (const session of this.#sessions.values()) session.end(reason, false);
    this.#sessions.clear();
    for (const nodeId of nodeIds) this.#states.note(nodeId, 'disconnected');
    // Its own agent stopped before it, and said so a moment ago.
    await this.#nodes.writeOnce([...nodeIds, this.#options.nodeId]);
  }

  /** A connection from an agent, or from a machine that wants to join; it opens a session or is closed. */
  accept(connection: ManagerConnection, peer: Peer = {}): void {
    if (!this.#isRunning || this.#connections >= MAX_CONNECTIONS) {
      refuse(connection, this.#isRunning ? 'too many agents are connected to this manager' : NO_CONTACT);
      return;
    }
    this.#connections++;
    new Arrival({
      ...this.#options,
      connection,
      open: (message) => this.#open(connection, peer, message),
      receive: (session, message) => this.#receive(session, message),
      answer: (message) => answerStranger(this.#options, connection, peer, message),
      closed: (session) => {
        this.#connections--;
        if (session !== undefined) this.#drop(session);
      },
    });
  }

  /** Every commit, in the turn that applied it. */
  noteCommit(commit: Commit): void {
    if (!this.#isRunning) return;
    for (const changed of commit.changes) {
      try {
        this.#noteChanged(changed);
      } catch (error) {
        // This runs within apply, where an error would end the daemon; and other nodes are to hear of the other changes.
        const { table, id } = changed;
        this.#options.log.error({ index: commit.index, table, id, error: messageOf(error) }, 'commit not dispatched');
      }
    }
    this.#assignments.flushSoon();
    const managers = this.#options.managers();
    if (managers !== this.#toldManagers) this.withdrawals.noteManagers();
    this.withdrawals.noteCommit();
    const hasNewTerms = commit.changes.some(({ table }) => table === 'cluster') && this.#terms.areNews;
    if (managers === this.#toldManagers && !hasNewTerms) return;
    this.#toldManagers = managers;
    this.#terms.noteTold();
    // Walks all sessions when a manager came, went or moved, and when the cluster changes its root or its level.
    for (const session of this.#sessions.values()) this.#tellCluster(session);
  }

  #tellCluster(session: Session): void {
    const node = this.#options.view.get('node', session.nodeId);
    if (node !== undefined)
      session.send({ kind: 'cluster', managers: this.#options.managers(), ...this.#terms.place(node) });
  }

  /** A snapshot took the place of what `view` showed: agents get everything anew. */
  noteRestored(): void {
    this.#networks.start();
    this.withdrawals.start((nodeId) => this.#sessions.has(nodeId));
    for (const session of [...this.#sessions.values()]) {
      const node = this.#options.view.get('node', session.nodeId);
      if (node === undefined) this.#remove(session.nodeId);
      else this.#noteNode(undefined, node);
      if (session.isEnded) continue;
      this.#networks.follow(session, node);
      this.#assignments.sendComplete(session);
      // What was asked for its tasks went with the view of before.
      this.withdrawals.noteOpened(session.nodeId);
    }
  }

  /** The newest assignments that the node's agent says it has applied. */
  applied(nodeId: NodeId): Fence | undefined {
    return this.#sessions.get(nodeId)?.applied;
  }

  /** The output of a task, from the agent of its node. Rejects, with a text for people, where that can't be reached. */
  taskLogs(nodeId: NodeId, taskId: TaskId, options: LogOptions, signal: AbortSignal): AsyncGenerator<LogRecord> {
    const isDown = (this.#options.view.get('node', nodeId)?.Status.State ?? 'down') === 'down';
    return taskLogs(this.#sessions, { nodeId, taskId, isDown }, options, signal);
  }

  /** The id of the session that the node has with this manager. */
  sessionOf(nodeId: NodeId): string | undefined {
    return this.#sessions.get(nodeId)?.id;
  }

  get sessionCount(): number {
    return this.#sessions.size;
  }

  #open(connection: ManagerConnection, peer: Peer, message: OpenSession): Session | undefined {
    const { view, random, log, managers, partTasks, fence } = this.#options;
    const { nodeId, description } = message;
    const bootId = message.bootId.slice(0, MAX_BOOT_ID_CHARACTERS);
    const node = view.get('node', nodeId);
    if (!this.#isRunning) return refuse(connection, NO_CONTACT);
    if (peer.nodeId !== undefined && peer.nodeId !== nodeId)
      return this.#turnAway(connection, peer, managerError('session-of-other', { nodeId: peer.nodeId, other: nodeId }));
    if (node === undefined) return refuse(connection, `node ${nodeId} is not part of this swarm any more`, fence());
    const tooOldOrNew = levelRefusal(view.cluster()?.Internal, rucheVersionOf(description));
    if (tooOldOrNew !== undefined) return this.#turnAway(connection, { ...peer, nodeId }, tooOldOrNew);
    if (this.#states.hasTwin(node, bootId))
      return this.#turnAway(connection, { ...peer, nodeId }, managerError('session-of-twin', { nodeId }));
    if (!this.#registrations.mayOpen(nodeId))
      return this.#turnAway(connection, { ...peer, nodeId }, managerError('sessions-too-many', { nodeId }));
    this.#sessions.get(nodeId)?.end(NEWER_SESSION, false);
    const session = new Session({
      id: newId(random),
      nodeId,
      bootId,
      connection,
      description,
      address: message.address ?? peer.address,
      partTasks,
    });
    this.#sessions.set(session);
    this.#states.forget(nodeId);
    this.#heard(session);
    log.info({ nodeId, sessionId: session.id, address: peer.address }, 'session opened');
    session.send({
      kind: 'session',
      version: 1,
      sessionId: session.id,
      epoch: fence().epoch,
      heartbeatPeriodMs: this.#nextBeatMs(session),
      managers: managers(),
      ...this.#terms.place(node),
    });
    this.#networks.follow(session, node);
    this.#assignments.sendComplete(session);
    this.withdrawals.noteOpened(nodeId);
    this.#nodes.sync(nodeId);
    return session;
  }

  #turnAway(connection: ManagerConnection, { nodeId, address = '' }: Peer, why: RucheError): undefined {
    this.#options.admission.refusals.note({ nodeId, address }, why);
    return refuse(connection, why.message);
  }

  #receive(session: Session, message: AgentMessage): void {
    if (session.isEnded) return;
    if (!('sessionId' in message) || message.sessionId !== session.id) {
      this.#end(session, 'session invalid');
      return;
    }
    this.#heard(session);
    switch (message.kind) {
      case 'heartbeat':
        session.send({ kind: 'heartbeatAck', heartbeatPeriodMs: this.#nextBeatMs(session) });
        return;
      case 'description':
        session.description = message.description;
        this.#nodes.sync(session.nodeId);
        return;
      case 'stopping':
        // The leader waits for it from here on, as for those that look for another manager.
        this.#states.note(session.nodeId, 'stopped');
        this.#deadlines.delete(session.nodeId);
        this.#drop(session);
        this.#nodes.sync(session.nodeId);
        return;
      case 'applied':
        session.noteApplied(message.fence);
        this.withdrawals.noteApplied(session);
        return;
      case 'needComplete':
        this.#assignments.answer(session, message.request);
        return;
      case 'statuses':
        if (!this.#statuses.add({ ...message, session }))
          this.#end(session, 'more statuses than a session may send at once');
        return;
      case 'logs':
      case 'logsEnded':
        if (!session.logs.receive(message)) this.#end(session, 'more output of a task than was asked for');
    }
  }

  #noteChanged(changed: Changed): void {
    this.#networks.note(changed);
    if (changed.table === 'task') {
      const taskId = changed.id as TaskId;
      this.#noteTask(changed.before?.NodeID, taskId);
      if (changed.after?.NodeID !== changed.before?.NodeID) this.#noteTask(changed.after?.NodeID, taskId);
      if (this.#sessions.has(changed.after?.NodeID)) this.withdrawals.noteTask(changed);
    } else if (changed.table === 'template' && changed.before !== undefined && changed.after !== undefined) {
      // Walks all sessions: 1 ms at 10,000, when a service's labels or credentials change.
      for (const session of this.#sessions.values()) this.#assignments.noteTemplate(session, changed.id);
    } else if (changed.table === 'node') {
      this.#noteNode(changed.before, changed.after);
      this.withdrawals.noteNode(changed.before, changed.after);
    }
  }

  #noteTask(nodeId: NodeId | undefined, taskId: TaskId): void {
    const session = nodeId === undefined ? undefined : this.#sessions.get(nodeId);
    if (session !== undefined) this.#assignments.noteTask(session, taskId);
  }

  #noteNode(before: Node | undefined, after: Node | undefined): void {
    if (after === undefined) {
      if (before !== undefined) this.#remove(before.ID);
      return;
    }
    const session = this.#sessions.get(after.ID);
    if (session !== undefined && before?.Internal.Attachments !== after.Internal.Attachments)
      this.#networks.follow(session, after);
    const { SessionID, Holder, Role, WantedIssuer } = after.Internal;
    const isNews = before?.Internal.Role !== Role || before.Internal.WantedIssuer !== WantedIssuer;
    if (session !== undefined && isNews) this.#tellCluster(session);
    const isElsewhere = SessionID !== undefined && SessionID !== session?.id;
    if (session !== undefined && SessionID === session.id) session.isRegistered = true;
    // Whoever took the node for gone missed this manager; and of two managers that have a session with it, the last to say so holds it.
    else if (session !== undefined && !(isElsewhere && session.isRegistered)) this.#nodes.sync(after.ID);
    else if (Holder !== undefined && Holder !== this.#options.nodeId) this.#letGo(after.ID, NEWER_SESSION);
    else if (after.Status.State === 'down') this.#sessions.giveUp(after.ID);
  }

  #remove(nodeId: NodeId): void {
    this.#sessions.get(nodeId)?.end(`node ${nodeId} was removed from the swarm`, true, this.#options.fence());
    this.#letGo(nodeId, '');
    this.#registrations.forget(nodeId);
  }

  /** The node is not this manager's to answer for any more. */
  #letGo(nodeId: NodeId, reason: string): void {
    const session = this.#sessions.get(nodeId);
    if (session !== undefined) this.#end(session, reason);
    this.#deadlines.delete(nodeId);
    this.#states.forget(nodeId);
    this.#sessions.giveUp(nodeId);
  }

  #end(session: Session, reason: string): void {
    session.end(reason, false);
    this.#drop(session);
  }

  /** The connection is gone; the node keeps its time to come back. */
  #drop(session: Session): void {
    session.noteClosed();
    this.#assignments.forget(session);
    this.#networks.forget(session);
    if (this.#sessions.get(session.nodeId) !== session) return;
    this.#sessions.delete(session.nodeId);
    this.withdrawals.noteLost(session.nodeId);
  }

  #lose(nodeId: NodeId, together: number): void {
    const session = this.#sessions.get(nodeId);
    if (session !== undefined) this.#end(session, 'heartbeat failure');
    this.#options.log.warn({ nodeId }, 'node lost');
    this.#states.note(nodeId, { together });
    this.#sessions.giveUp(nodeId);
    this.#nodes.sync(nodeId);
  }

  #heard({ nodeId, periodMs }: Session): void {
    this.#deadlines.set(nodeId, PERIODS * Math.max(periodMs, this.#periodMs()));
  }

  #periodMs(): number {
    return heartbeatPeriodMs(this.#options.view.cluster()?.Spec ?? {});
  }

  #nextBeatMs(session: Session): number {
    session.periodMs = this.#periodMs();
    return spreadPeriodMs(session.periodMs, this.#options.random);
  }
}

const NEWER_SESSION = 'a newer session of this node was opened';
