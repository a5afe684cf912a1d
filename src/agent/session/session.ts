import { baseError, type Cancel, type Clock, messageOf, type Random, sleep } from '../../base/index.ts';
import type { NodeDescription, NodeId, NodeRole, TaskId } from '../../model/index.ts';
import type {
  AgentConnection,
  Assignments,
  ClusterLevel,
  Fence,
  ManagerMessage,
  RemoteManager,
  Transport,
  Trust,
} from '../../rpc/index.ts';
import type { AgentLog } from '../dependencies.ts';
import { agentError } from '../errors.ts';
import { LogPublisher, type ReadTaskLogs } from '../logs/publisher.ts';
import { CompleteSets } from './full-sync.ts';
import { compareFences } from './reconcile.ts';
import type { OutboxEntry, StatusOutbox } from './status-outbox.ts';

/** What a manager may take to answer, ms. */
export const RPC_TIMEOUT_MS = 5000;
/**
 * A manager that leaves a heartbeat without an answer for so many periods is gone, and the next one has the session by the time at which the
 * tasks of lost nodes are placed anew. At least so long, ms: one that stalls for a second keeps its agents.
 */
const SILENT_PERIODS = 2;
const MIN_SILENCE_MS = 2000;
/** The node's description is looked at again so often, ms. */
const DESCRIPTION_CHECK_MS = 20_000;
/** Statuses in one batch: with the longest errors they fit a message. */
export const MAX_BATCH_STATUSES = 1024;
/** A batch without acknowledgement is sent again after so long, ms: longer than a change of leader. */
const ACK_TIMEOUT_MS = 10_000;
/** Between tries to write what an acknowledgement promises, ms. */
const SAVE_RETRY_MS = 1000;

export interface SessionOptions {
  readonly nodeId: NodeId;
  readonly bootId: string;
  /** Where the node is reached, without port; absent: managers go by its connection. */
  readonly address?: string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: AgentLog;
  readonly transport: Transport;
  readonly outbox: StatusOutbox;
  readonly describe: (signal: AbortSignal) => Promise<NodeDescription>;
  /** The fence of the assignments that are held. */
  readonly fence: () => Fence | undefined;
  readonly assign: (assignments: Assignments) => 'acknowledge' | 'more' | 'needComplete' | 'stale';
  /** Resolves when the assignments obeyed so far are durable, and the kernel has their networks. */
  readonly inForce: (signal: AbortSignal) => Promise<void>;
  /** Balancers leave these tasks out. */
  readonly onWithdrawn: (tasks: readonly TaskId[]) => void;
  readonly readLogs: ReadTaskLogs;
  /** Whether the agent that stops leaves its tasks running, for the next one to find. */
  readonly comesBack: () => boolean;
  /** With the managers that there are, where this one tells. */
  readonly onOpened: (managers: readonly RemoteManager[] | undefined) => void;
  readonly onTold: (told: ToldOfCluster) => void;
  readonly onLost: (reason: string) => void;
  /** The cluster has removed this node: no new session is opened. */
  readonly onRemoved: (reason: string) => void;
}

/** What a manager tells a node of the cluster, and of its place in it. */
export interface ToldOfCluster {
  readonly managers: readonly RemoteManager[];
  readonly role: NodeRole;
  readonly trust?: Trust | undefined;
  readonly level?: ClusterLevel | undefined;
  /** Of the manager that tells. */
  readonly epoch?: number | undefined;
}

export interface SessionEnd {
  readonly reason: string;
  readonly removed: boolean;
  readonly wasOpen: boolean;
}

/** One session on one connection. */
export class Session {
  readonly #options: SessionOptions;
  readonly #connection: AgentConnection;
  readonly #onOpened: () => void;
  readonly #ended = Promise.withResolvers<SessionEnd>();
  /** The newest assignments that are not in force yet. */
  #unacknowledged: Fence | undefined;
  readonly #over = new AbortController();
  readonly #alarms: Alarms<'beat' | 'answer' | 'ack' | 'description'>;
  readonly #logs: LogPublisher;
  readonly #sets: CompleteSets;
  #id: string | undefined;
  #epoch: number | undefined;
  #periodMs = RPC_TIMEOUT_MS;
  #batch = 0;
  /** The batch that waits for its acknowledgement; the next goes out after it. */
  #sent: { readonly batch: number; readonly entries: readonly OutboxEntry[] } | undefined;
  #isSendDue = false;
  /** What the manager knows of this node. */
  #described = '';

  constructor(options: SessionOptions, connection: AgentConnection, onOpened: () => void) {
    this.#options = options;
    this.#connection = connection;
    this.#onOpened = onOpened;
    this.#alarms = new Alarms(options.clock);
    this.#sets = new CompleteSets(options.clock, (request) => {
      if (this.#id !== undefined) connection.send({ kind: 'needComplete', sessionId: this.#id, request });
    });
    this.#logs = new LogPublisher({
      clock: options.clock,
      read: options.readLogs,
      send: (news) => {
        const sessionId = this.#id;
        if (sessionId !== undefined) this.#attempt('output of a task', () => connection.send({ ...news, sessionId }));
      },
    });
  }

  async run(description: NodeDescription, signal: AbortSignal): Promise<SessionEnd> {
    const { address, bootId, nodeId, outbox, fence } = this.#options;
    const stop = () => {
      const sessionId = this.#id;
      if (sessionId !== undefined && this.#options.comesBack())
        this.#attempt('the last word', () => this.#connection.send({ kind: 'stopping', sessionId }));
      this.#end('the agent is stopping');
    };
    signal.addEventListener('abort', stop, { once: true });
    // It may have aborted since the connection was made: then nothing would ever end this.
    if (signal.aborted) stop();
    this.#connection.onMessage((message) =>
      this.#attempt(`a message of kind ${message.kind}`, () => this.#receive(message)),
    );
    this.#connection.onClose((reason) => this.#end(reason));
    outbox.onFilled(() => this.#sendSoon());
    const holds = fence();
    this.#described = canonical(description);
    const described = { nodeId, description, bootId, ...(address !== undefined && { address }) };
    const opening = { kind: 'openSession', version: 1, ...described } as const;
    this.#attempt('opening the session', () => {
      this.#connection.send(holds === undefined ? opening : { ...opening, holds });
      this.#awaitAnswer('opening the session', RPC_TIMEOUT_MS);
    });
    try {
      return await this.#ended.promise;
    } finally {
      signal.removeEventListener('abort', stop);
      outbox.onFilled(() => undefined);
    }
  }

  #receive(message: ManagerMessage): void {
    if (this.#over.signal.aborted) return;
    switch (message.kind) {
      case 'session':
        this.#opened(message);
        return;
      case 'cluster':
        this.#options.onTold({ ...message, epoch: this.#epoch });
        return;
      case 'heartbeatAck':
        this.#periodMs = message.heartbeatPeriodMs;
        this.#alarms.disarm('answer');
        this.#alarms.arm('beat', message.heartbeatPeriodMs, () => this.#beat());
        return;
      case 'assignments':
        this.#assign(message.assignments);
        return;
      case 'withdrawn':
        this.#options.onWithdrawn(message.tasks);
        return;
      case 'statusesAck':
        this.#acknowledged(message.batch);
        return;
      case 'sessionEnded':
        this.#end(message.reason, message.removed && !this.#isOlder(message.fence));
        return;
      case 'openLogs':
        this.#logs.open(message);
        return;
      case 'moreLogs':
        this.#logs.more(message);
        return;
      case 'closeLogs':
        this.#logs.close(message);
        return;
      case 'trust':
      case 'joined':
      case 'joinRefused':
        this.#end(`the manager answers a question that was not asked: ${message.kind}`);
        return;
    }
  }

  #opened(message: Extract<ManagerMessage, { kind: 'session' }>): void {
    if (this.#id !== undefined) return;
    const { sessionId, epoch, managers, role, trust, level } = message;
    if (epoch !== undefined && epoch < (this.#options.fence()?.epoch ?? 0)) {
      this.#end('the manager’s epoch is older than what this node obeyed');
      return;
    }
    this.#id = sessionId;
    this.#epoch = epoch;
    this.#periodMs = message.heartbeatPeriodMs;
    this.#alarms.disarm('answer');
    this.#onOpened();
    this.#options.log.info({ sessionId }, 'session opened');
    this.#options.onOpened(managers);
    if (managers !== undefined && role !== undefined) this.#options.onTold({ managers, role, trust, level, epoch });
    this.#beat();
    this.#sendStatuses();
    this.#alarms.arm('description', DESCRIPTION_CHECK_MS, () => this.checkDescription());
  }

  /** A state of the cluster from before what this node obeyed: its word that the node is none of it decides nothing. */
  #isOlder(fence: Fence | undefined): boolean {
    const held = this.#options.fence();
    return fence !== undefined && held !== undefined && compareFences(fence, held) < 0;
  }

  /** The first beat follows the opening at once; each answer says when the next is due. */
  #beat(): void {
    if (this.#id === undefined) return;
    this.#connection.send({ kind: 'heartbeat', sessionId: this.#id });
    const patienceMs = Math.max(MIN_SILENCE_MS, SILENT_PERIODS * this.#periodMs);
    this.#awaitAnswer('a heartbeat', Math.min(RPC_TIMEOUT_MS, patienceMs));
  }

  #assign(assignments: Assignments): void {
    const isComplete = assignments.kind === 'complete';
    if (isComplete && !this.#sets.isNext(assignments)) return;
    const answer = this.#options.assign(assignments);
    if (answer === 'more') {
      if (isComplete) this.#sets.noteMore();
    } else if (answer === 'acknowledge') {
      if (isComplete) this.#sets.noteWhole();
      this.#acknowledgeWhenInForce(assignments.fence);
    } else if (answer === 'needComplete') {
      this.#sets.need();
    } else {
      this.#options.log.warn({ fence: assignments.fence }, 'stale assignments refused');
      if (!isComplete) return;
      // A manager that lags behind what this node obeyed, or one of a cluster that was restored from before: another may do better.
      this.#end('the manager’s assignments are older than what this node obeyed');
    }
  }

  /** One wait at a time: where the kernel can't take what it is told, no more than the newest is left to be acknowledged. */
  #acknowledgeWhenInForce(fence: Fence): void {
    const isWaiting = this.#unacknowledged !== undefined;
    this.#unacknowledged = fence;
    if (!isWaiting) this.#awaitForce(fence);
  }

  #awaitForce(fence: Fence): void {
    const { clock, inForce, log } = this.#options;
    const { signal } = this.#over;
    inForce(signal).then(
      () => {
        const newest = this.#unacknowledged;
        this.#unacknowledged = undefined;
        if (this.#id === undefined || signal.aborted) return;
        this.#connection.send({ kind: 'applied', sessionId: this.#id, fence });
        if (newest !== undefined && newest !== fence) this.#acknowledgeWhenInForce(newest);
      },
      (error: unknown) => {
        if (signal.aborted) return;
        log.error({ reason: messageOf(error) }, 'agent state not written');
        const again = () => {
          if (!signal.aborted) this.#awaitForce(this.#unacknowledged ?? fence);
        };
        sleep(clock, SAVE_RETRY_MS, signal).then(again, () => undefined);
      },
    );
  }

  /** After this turn, so that what one message changed travels together. */
  #sendSoon(): void {
    if (this.#isSendDue) return;
    this.#isSendDue = true;
    queueMicrotask(() => {
      this.#isSendDue = false;
      this.#sendStatuses();
    });
  }

  /** One batch at a time: what changes while it travels is collected for the next. */
  #sendStatuses(): void {
    if (this.#id === undefined || this.#sent !== undefined || this.#over.signal.aborted) return;
    const entries = this.#options.outbox.first(MAX_BATCH_STATUSES);
    if (entries.length === 0) return;
    this.#batch += 1;
    this.#sent = { batch: this.#batch, entries };
    const batch = { kind: 'statuses', sessionId: this.#id, batch: this.#batch, statuses: entries } as const;
    this.#attempt('statuses of tasks', () => this.#connection.send(batch));
    if (this.#over.signal.aborted) return;
    this.#alarms.arm('ack', ACK_TIMEOUT_MS, () => {
      this.#sent = undefined;
      this.#sendStatuses();
    });
  }

  #acknowledged(batch: number): void {
    if (this.#sent?.batch !== batch) return;
    this.#options.outbox.acknowledge(this.#sent.entries);
    this.#sent = undefined;
    this.#alarms.disarm('ack');
    this.#sendStatuses();
  }

  /** Tells the manager of the node anew where it has changed, and looks again in a while. */
  checkDescription(): void {
    const { describe, log } = this.#options;
    const next = () => {
      if (!this.#over.signal.aborted)
        this.#alarms.arm('description', DESCRIPTION_CHECK_MS, () => this.checkDescription());
    };
    describe(this.#over.signal).then(
      (description) => {
        const described = canonical(description);
        if (this.#id !== undefined && !this.#over.signal.aborted && described !== this.#described) {
          this.#described = described;
          const news = { kind: 'description', sessionId: this.#id, description } as const;
          this.#attempt('the node’s description', () => this.#connection.send(news));
        }
        next();
      },
      (error: unknown) => {
        log.debug({ reason: messageOf(error) }, 'node not described');
        next();
      },
    );
  }

  /** What fails here ends the session, and not the daemon with all that it serves; the next one begins from the start. */
  #attempt(what: string, work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#options.log.error({ what, reason: messageOf(error) }, 'session failed');
      this.#end(`${what} failed: ${messageOf(error)}`);
    }
  }

  /**
   * In two halves: a pause of this process uses up one of them, and what came meanwhile is heard in the other. While bytes come the manager
   * is there, and its answer stands behind a large message: it is to hear of this node all the same.
   */
  #awaitAnswer(what: string, timeoutMs: number, halves = 2): void {
    const before = this.#connection.arrivedBytes?.();
    this.#alarms.arm('answer', timeoutMs / 2, () => {
      if (this.#id !== undefined && this.#connection.arrivedBytes?.() !== before) this.#beat();
      else if (halves > 1) this.#awaitAnswer(what, timeoutMs, halves - 1);
      else this.#end(baseError('deadline-passed', { what, timeoutMs }).message);
    });
  }

  #end(reason: string, removed = false): void {
    if (this.#over.signal.aborted) return;
    this.#alarms.clear();
    this.#sets.end();
    this.#logs.end();
    this.#over.abort(agentError('session-lost', { reason }));
    this.#connection.close(reason);
    this.#ended.resolve({ reason, removed, wasOpen: this.#id !== undefined });
  }
}

function canonical(description: NodeDescription): string {
  return JSON.stringify(description, (_key, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value));
}

/** Wake-ups by name: setting one replaces the one before. */
class Alarms<Name extends string> {
  readonly #clock: Clock;
  readonly #set = new Map<Name, Cancel>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  arm(name: Name, delayMs: number, wake: () => void): void {
    this.disarm(name);
    this.#set.set(name, this.#clock.after(delayMs, wake));
  }

  disarm(name: Name): void {
    this.#set.get(name)?.();
    this.#set.delete(name);
  }

  clear(): void {
    for (const cancel of this.#set.values()) cancel();
    this.#set.clear();
  }
}
