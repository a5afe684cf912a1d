import { baseError, type Cancel, type Clock, messageOf, type Random, sleep } from '../../base/index.ts';
import {
  type CertificateUpdate,
  type NodeDescription,
  type NodeId,
  type NodeRole,
  TASK_LEASE_MS,
  type TaskId,
} from '../../model/index.ts';
import {
  type AgentConnection,
  type Assignments,
  type ClusterLevel,
  type Fence,
  MAX_BATCH_STATUSES,
  type ManagerMessage,
  type RecordDigest,
  type RemoteManager,
  type SessionRetry,
  type Transport,
  type Trust,
} from '../../rpc/index.ts';
import type { AgentLog } from '../dependencies.ts';
import { agentError } from '../errors.ts';
import { LogPublisher, type ReadTaskLogs } from '../logs/publisher.ts';
import { FullSyncTracker } from './full-sync.ts';
import { compareFences } from './reconcile.ts';
import type { OutboxEntry, StatusOutbox } from './status-outbox.ts';

/** The usual timeout for a manager's response, in milliseconds. */
export const RPC_TIMEOUT_MS = 5000;
/** The longest timeout for a manager's response, in milliseconds. Endpoint drains wait for a node whose manager failed. */
const MAX_RPC_TIMEOUT_MS = 15_000;
/** The most that a manager can add to the timeouts, in milliseconds. A node must leave a dead manager before drains give up on it. */
const MAX_EXTRA_TIMEOUT_MS = 10_000;
/**
 * A manager is considered failed if it does not acknowledge a heartbeat within this many periods. That leaves time to
 * open a session with another manager before the node's tasks are rescheduled.
 *
 * The minimum timeout, in milliseconds, ensures that a manager that stalls for one second keeps its agents.
 */
const HEARTBEAT_TIMEOUT_PERIODS = 2;
const MIN_HEARTBEAT_TIMEOUT_MS = 2000;
/** A node that needs a lease sends heartbeats at least this often, whatever the cluster's period is. */
const MAX_LEASE_RENEWAL_MS = 1000;
/**
 * A node that needs a lease leaves a manager that has had no contact with a leader for this many milliseconds. With a long
 * heartbeat period, that manager would keep the session open until the lease has expired.
 */
const MAX_CONFIRMATION_AGE_MS = TASK_LEASE_MS / 2;
/**
 * When endpoint updates stop for this many milliseconds, the next heartbeat is sent early. If the manager has failed in
 * the middle of an update, drains are waiting for this node.
 */
const QUIET_AFTER_RECORDS_MS = 2500;
/**
 * The node also lets this many of the manager's broadcast pauses pass. Otherwise each broadcast in a large cluster would cause
 * a heartbeat from every node, which doubles its cost.
 */
const QUIET_BROADCAST_PAUSES = 2;
/** Interval between checks for a changed node description, in milliseconds. */
const DESCRIPTION_CHECK_MS = 20_000;
/** An unacknowledged batch is resent after this many milliseconds, which is longer than a leader election takes. */
const ACK_TIMEOUT_MS = 10_000;
/** Delay between attempts to persist assignments before acknowledging them, in milliseconds. */
const SAVE_RETRY_MS = 1000;
/** How long a stopping agent waits for its manager to record the stop, in milliseconds. It covers a leader election. */
const STOP_ACK_TIMEOUT_MS = 3000;
/**
 * How long a leaving agent waits for its tasks to be drained, in milliseconds. Unless heartbeats are slowed, a dead peer is marked
 * down sooner. The manager's broadcast pause of up to 8 s is added, and the sum must stay below the daemon's `LEAVE_TIMEOUT_MS`.
 */
const LEAVE_DRAIN_TIMEOUT_MS = 5000;

type LeaseRenewal = NonNullable<Extract<ManagerMessage, { kind: 'heartbeatAck' }>['lease']>;

export interface SessionOptions {
  readonly nodeId: NodeId;
  readonly bootId: string;
  /** The node's advertised address, without a port. If omitted, managers use the source address of its connection. */
  readonly address?: string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: AgentLog;
  readonly transport: Transport;
  readonly outbox: StatusOutbox;
  readonly describe: (signal: AbortSignal) => Promise<NodeDescription>;
  /** Returns the fence of the applied assignments. */
  readonly fence: () => Fence | undefined;
  /** Describes the endpoint records that the node has, so that a new manager can send only the changes. */
  readonly recordDigests: () => readonly RecordDigest[];
  readonly assign: (assignments: Assignments) => 'acknowledge' | 'more' | 'needComplete' | 'stale';
  /** Resolves when the assignments applied so far are durable and their networks are in the kernel. */
  readonly waitForApplied: (signal: AbortSignal) => Promise<void>;
  /** Called when load balancers have stopped sending traffic to these tasks. */
  readonly onDrained: (tasks: readonly TaskId[]) => void;
  /** Called with the certificates of the HTTP proxy. They contain private keys, and must not be written to disk. */
  readonly onCertificates?: ((update: CertificateUpdate) => void) | undefined;
  /** Reports whether the node has tasks with a lease. */
  readonly needsLease?: () => boolean;
  /** Called with a time on `clock` at which the node was certainly not considered down, and the tasks whose leases are revoked. */
  readonly onConfirmed?: (at: number, revoked: readonly TaskId[]) => void;
  readonly readLogs: ReadTaskLogs;
  /** Returns whether a stopping agent leaves its tasks running for the next agent process. */
  readonly willRestart: () => boolean;
  /** Called when a session opens, with the list of managers if the manager sent one. */
  readonly onOpened: (managers: readonly RemoteManager[] | undefined) => void;
  readonly onClusterInfo: (info: SessionClusterInfo) => void;
  /** `wasMoved` is true if the manager has handed the node over to another one. */
  readonly onLost: (reason: string, wasMoved: boolean) => void;
  /** Called when the cluster has removed this node. No further session is opened. */
  readonly onRemoved: (reason: string) => void;
}

/** The information that a manager sends a node about the cluster and the node's role. */
export interface SessionClusterInfo {
  readonly managers: readonly RemoteManager[];
  readonly role: NodeRole;
  readonly trust?: Trust | undefined;
  readonly level?: ClusterLevel | undefined;
  /** The epoch of the manager that sent this information. */
  readonly epoch?: number | undefined;
}

export interface SessionEnd {
  readonly reason: string;
  readonly removed: boolean;
  readonly wasOpen: boolean;
  readonly retry?: SessionRetry;
}

/** The times that a manager has sent last, in milliseconds. They also apply to the search for the next manager. */
export interface SessionTiming {
  readonly periodMs: number;
  readonly extraTimeoutMs: number;
}

/**
 * Returns how long a node waits for a manager, in milliseconds.
 *
 * Operators lengthen the heartbeat period for large clusters, whose managers can be busy for several seconds. Nodes that
 * reconnect at such a time add to the load, so the timeout grows with the period. It stays short for a node that needs a
 * lease, because that node must find another manager before the lease expires.
 */
export function rpcTimeoutMs({ needsLease }: Pick<SessionOptions, 'needsLease'>, timing: SessionTiming): number {
  if (needsLease?.()) return RPC_TIMEOUT_MS;
  const halfPeriodMs = Math.floor(timing.periodMs / 2);
  return Math.min(MAX_RPC_TIMEOUT_MS, Math.max(RPC_TIMEOUT_MS, halfPeriodMs)) + timing.extraTimeoutMs;
}

/** One session on one connection. It sends heartbeats, statuses and logs, and receives assignments. */
export class Session {
  readonly #options: SessionOptions;
  readonly #connection: AgentConnection;
  readonly #onOpened: () => void;
  readonly #ended = Promise.withResolvers<SessionEnd>();
  /** The fence of the newest assignments that have not taken effect yet. */
  #unacknowledged: Fence | undefined;
  readonly #closed = new AbortController();
  readonly #timers: Timers<'heartbeat' | 'quiet' | 'response' | 'ack' | 'description' | 'leave'>;
  readonly #logs: LogPublisher;
  readonly #fullSync: FullSyncTracker;
  #id: string | undefined;
  #epoch: number | undefined;
  #periodMs: number;
  #extraTimeoutMs: number;
  /** The broadcast pause that the manager announced with its latest records. */
  #broadcastPauseMs = 0;
  #retry: SessionRetry | undefined;
  /** Whether heartbeats are scheduled often enough for a lease. */
  #isRenewing = false;
  #batch = 0;
  /** The batch that is awaiting acknowledgment. The next batch is sent only after that. */
  #sent: { readonly batch: number; readonly entries: readonly OutboxEntry[] } | undefined;
  #isSendScheduled = false;
  /** Ends the wait for the manager to acknowledge a graceful stop. */
  #onStopAcknowledged: Cancel | undefined;
  /** The serialized description that was last sent to the manager. */
  #sentDescription = '';

  /** `timing` is that of the previous session. It applies until the manager has sent its own. */
  constructor(options: SessionOptions, connection: AgentConnection, timing: SessionTiming, onOpened: () => void) {
    this.#options = options;
    this.#periodMs = timing.periodMs;
    this.#extraTimeoutMs = timing.extraTimeoutMs;
    this.#connection = connection;
    this.#onOpened = onOpened;
    this.#timers = new Timers(options.clock);
    this.#fullSync = new FullSyncTracker(options.clock, (request) => {
      if (this.#id !== undefined) connection.send({ kind: 'needComplete', sessionId: this.#id, request });
    });
    this.#logs = new LogPublisher({
      clock: options.clock,
      read: options.readLogs,
      send: (update) => {
        const sessionId = this.#id;
        if (sessionId !== undefined)
          this.#runGuarded('sending task logs', () => connection.send({ ...update, sessionId }));
      },
    });
  }

  /** A node that needs a lease cannot afford to wait longer for a manager that may have failed. */
  get timing(): SessionTiming {
    const extraTimeoutMs = this.#options.needsLease?.() ? 0 : Math.min(this.#extraTimeoutMs, MAX_EXTRA_TIMEOUT_MS);
    return { periodMs: this.#periodMs, extraTimeoutMs };
  }

  async run(description: NodeDescription, signal: AbortSignal): Promise<SessionEnd> {
    const { address, bootId, nodeId, outbox, fence } = this.#options;
    const stop = () => this.#stop();
    signal.addEventListener('abort', stop, { once: true });
    // If the signal aborted after the connection was made, the listener never fires and nothing would end the session.
    if (signal.aborted) stop();
    this.#connection.onMessage((message) =>
      this.#runGuarded(`handling a message of kind ${message.kind}`, () => this.#receive(message)),
    );
    this.#connection.onClose((reason) => {
      this.#onStopAcknowledged?.();
      this.#close(reason);
    });
    outbox.onPending(() => this.#scheduleSend());
    const appliedFence = fence();
    this.#sentDescription = serialize(description);
    const nodeFields = { nodeId, description, bootId, ...(address !== undefined && { address }) };
    const request = { kind: 'openSession', version: 1, ...nodeFields, readsCompactRecords: true } as const;
    this.#runGuarded('opening the session', () => {
      const applied = appliedFence && { appliedFence, recordDigests: this.#options.recordDigests() };
      // Otherwise the transport would close a silent connection before the session's own timeout has passed.
      this.#announceTiming();
      this.#connection.send({ ...request, ...applied });
      this.#awaitResponse('opening the session', rpcTimeoutMs(this.#options, this.timing));
    });
    try {
      return await this.#ended.promise;
    } finally {
      signal.removeEventListener('abort', stop);
      outbox.onPending(() => undefined);
    }
  }

  #receive(message: ManagerMessage): void {
    if (this.#closed.signal.aborted) return;
    switch (message.kind) {
      case 'session':
        this.#handleOpened(message);
        return;
      case 'cluster':
        this.#options.onClusterInfo({ ...message, epoch: this.#epoch });
        return;
      case 'heartbeatAck':
        this.#periodMs = message.heartbeatPeriodMs;
        this.#extraTimeoutMs = message.extraTimeoutMs ?? 0;
        this.#announceTiming();
        this.#timers.cancel('response');
        this.#scheduleHeartbeat();
        if (message.lease !== undefined) this.#renewLease(message.lease);
        return;
      case 'assignments':
        this.#assign(message.assignments, message.broadcastPauseMs ?? 0);
        return;
      case 'drained':
        this.#options.onDrained(message.tasks);
        return;
      case 'certificates':
        this.#options.onCertificates?.(message);
        return;
      case 'statusesAck':
        this.#handleStatusesAck(message.batch);
        return;
      case 'sessionEnded':
        this.#retry = message.retry;
        this.#extraTimeoutMs = message.extraTimeoutMs ?? this.#extraTimeoutMs;
        this.#close(message.reason, message.removed && !this.#isStale(message.fence));
        return;
      case 'openLogs':
        this.#logs.open(message);
        return;
      case 'moreLogs':
        this.#logs.grant(message);
        return;
      case 'closeLogs':
        this.#logs.close(message);
        return;
      case 'trust':
      case 'joined':
      case 'joinRejected':
        this.#close(`unexpected message from the manager: ${message.kind}`);
        return;
    }
  }

  #handleOpened(message: Extract<ManagerMessage, { kind: 'session' }>): void {
    if (this.#id !== undefined) return;
    const { sessionId, epoch, managers, role, trust, level } = message;
    if (epoch !== undefined && epoch < (this.#options.fence()?.epoch ?? 0)) {
      this.#close("the manager's epoch is older than this node's applied assignments");
      return;
    }
    this.#id = sessionId;
    this.#epoch = epoch;
    this.#periodMs = message.heartbeatPeriodMs;
    this.#extraTimeoutMs = message.extraTimeoutMs ?? 0;
    if (this.#extraTimeoutMs > 0) this.#announceTiming();
    this.#timers.cancel('response');
    this.#onOpened();
    this.#options.log.info({ sessionId }, 'session opened');
    this.#options.onOpened(managers);
    if (managers !== undefined && role !== undefined)
      this.#options.onClusterInfo({ managers, role, trust, level, epoch });
    this.#sendHeartbeat();
    this.#sendStatuses();
    this.#timers.set('description', DESCRIPTION_CHECK_MS, () => this.checkDescription());
  }

  #announceTiming(): void {
    const { periodMs, extraTimeoutMs } = this.timing;
    this.#connection.expectMessageEvery?.(periodMs + extraTimeoutMs);
  }

  #renewLease({ sentAt, confirmedAgoMs, revoked = [] }: LeaseRenewal): void {
    this.#options.onConfirmed?.(sentAt - confirmedAgoMs, revoked);
    if (confirmedAgoMs > MAX_CONFIRMATION_AGE_MS)
      this.#close("the manager cannot renew this node's lease, because it has no contact with a leader");
  }

  /** Returns whether `fence` is older than the applied assignments. A removal notice with such a fence is ignored. */
  #isStale(fence: Fence | undefined): boolean {
    const applied = this.#options.fence();
    return fence !== undefined && applied !== undefined && compareFences(fence, applied) < 0;
  }

  #scheduleHeartbeat(): void {
    this.#isRenewing = this.#options.needsLease?.() === true;
    const delayMs = this.#isRenewing ? Math.min(this.#periodMs, MAX_LEASE_RENEWAL_MS) : this.#periodMs;
    this.#timers.set('heartbeat', delayMs, () => this.#sendHeartbeat());
  }

  /** The first heartbeat is sent when the session opens, and each acknowledgment sets the time of the next. */
  #sendHeartbeat(): void {
    if (this.#id === undefined) return;
    const request = this.#options.needsLease?.() && { sentAt: Math.floor(this.#options.clock.now()) };
    this.#connection.send({ kind: 'heartbeat', sessionId: this.#id, ...request });
    const { timing } = this;
    const timeoutMs = Math.max(MIN_HEARTBEAT_TIMEOUT_MS, HEARTBEAT_TIMEOUT_PERIODS * this.#periodMs);
    this.#awaitResponse(
      'a heartbeat',
      Math.min(rpcTimeoutMs(this.#options, timing), timeoutMs + timing.extraTimeoutMs),
    );
  }

  #sendHeartbeatEarly(): void {
    // Another heartbeat would restart the timeout of the one that is unanswered.
    if (this.#timers.has('response')) return;
    this.#timers.cancel('heartbeat');
    this.#sendHeartbeat();
  }

  #assign(assignments: Assignments, broadcastPauseMs: number): void {
    const quietMs = Math.max(QUIET_AFTER_RECORDS_MS, QUIET_BROADCAST_PAUSES * broadcastPauseMs);
    if (assignments.records?.length) {
      this.#broadcastPauseMs = broadcastPauseMs;
      if (this.#periodMs > quietMs) this.#timers.set('quiet', quietMs, () => this.#sendHeartbeatEarly());
      else this.#timers.cancel('quiet');
    }
    const isComplete = assignments.kind === 'complete';
    if (isComplete && !this.#fullSync.isNext(assignments)) return;
    const result = this.#options.assign(assignments);
    if (!this.#isRenewing && this.#options.needsLease?.()) this.#scheduleHeartbeat();
    if (result === 'more') {
      if (isComplete) this.#fullSync.onChunkApplied();
    } else if (result === 'acknowledge') {
      if (isComplete) this.#fullSync.onSetApplied();
      this.#acknowledgeWhenApplied(assignments.fence);
    } else if (result === 'needComplete') {
      this.#fullSync.requestSync();
    } else {
      this.#options.log.warn({ fence: assignments.fence }, 'rejected stale assignments');
      if (!isComplete) return;
      // This manager is lagging, or its cluster was restored from an older backup. Another manager may have newer
      // state.
      this.#close("the manager's assignments are older than this node's applied assignments");
    }
  }

  /**
   * Acknowledges assignments once they have taken effect. Only one wait runs at a time, so if the kernel update is
   * stuck, only the newest fence stays queued.
   */
  #acknowledgeWhenApplied(fence: Fence): void {
    const isWaiting = this.#unacknowledged !== undefined;
    this.#unacknowledged = fence;
    if (!isWaiting) this.#waitAndAcknowledge(fence);
  }

  #waitAndAcknowledge(fence: Fence): void {
    const { clock, waitForApplied, log } = this.#options;
    const { signal } = this.#closed;
    waitForApplied(signal).then(
      () => {
        const newest = this.#unacknowledged;
        this.#unacknowledged = undefined;
        if (this.#id === undefined || signal.aborted) return;
        this.#connection.send({ kind: 'applied', sessionId: this.#id, fence });
        if (newest !== undefined && newest !== fence) this.#acknowledgeWhenApplied(newest);
      },
      (error: unknown) => {
        if (signal.aborted) return;
        log.error({ reason: messageOf(error) }, 'failed to write agent state');
        const retry = () => {
          if (!signal.aborted) this.#waitAndAcknowledge(this.#unacknowledged ?? fence);
        };
        sleep(clock, SAVE_RETRY_MS, signal).then(retry, () => undefined);
      },
    );
  }

  /** Sends statuses in a microtask, so that all changes caused by one message go in one batch. */
  #scheduleSend(): void {
    if (this.#isSendScheduled) return;
    this.#isSendScheduled = true;
    queueMicrotask(() => {
      this.#isSendScheduled = false;
      this.#sendStatuses();
    });
  }

  /** Sends one batch at a time. Changes made while a batch is in flight go into the next one. */
  #sendStatuses(): void {
    if (this.#id === undefined || this.#sent !== undefined || this.#closed.signal.aborted) return;
    const entries = this.#options.outbox.peek(MAX_BATCH_STATUSES);
    if (entries.length === 0) return;
    this.#batch += 1;
    this.#sent = { batch: this.#batch, entries };
    const batch = { kind: 'statuses', sessionId: this.#id, batch: this.#batch, statuses: entries } as const;
    this.#runGuarded('sending task statuses', () => this.#connection.send(batch));
    if (this.#closed.signal.aborted) return;
    this.#timers.set('ack', ACK_TIMEOUT_MS + this.timing.extraTimeoutMs, () => {
      this.#sent = undefined;
      this.#sendStatuses();
    });
  }

  #handleStatusesAck(batch: number): void {
    if (this.#sent?.batch !== batch) return;
    this.#options.outbox.acknowledge(this.#sent.entries);
    this.#sent = undefined;
    this.#timers.cancel('ack');
    this.#sendStatuses();
  }

  /** Sends the node description if it has changed, and schedules the next check. */
  checkDescription(): void {
    const { describe, log } = this.#options;
    const next = () => {
      if (!this.#closed.signal.aborted)
        this.#timers.set('description', DESCRIPTION_CHECK_MS, () => this.checkDescription());
    };
    describe(this.#closed.signal).then(
      (description) => {
        const serialized = serialize(description);
        if (this.#id !== undefined && !this.#closed.signal.aborted && serialized !== this.#sentDescription) {
          this.#sentDescription = serialized;
          const update = { kind: 'description', sessionId: this.#id, description } as const;
          this.#runGuarded('sending the node description', () => this.#connection.send(update));
        }
        next();
      },
      (error: unknown) => {
        log.debug({ reason: messageOf(error) }, 'failed to describe the node');
        next();
      },
    );
  }

  /** Runs `work`. An error ends only this session instead of crashing the daemon, and the next session starts clean. */
  #runGuarded(what: string, work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#options.log.error({ what, reason: messageOf(error) }, 'session failed');
      this.#close(`${what} failed: ${messageOf(error)}`);
    }
  }

  /**
   * Ends the session if the manager does not respond within `timeoutMs`.
   *
   * The timeout runs in two halves. A pause of this process uses up only one, and messages that arrived during the
   * pause are read in the other. If bytes are still arriving, the manager is alive and its response is queued behind a
   * large message, so the agent sends another heartbeat instead.
   */
  #awaitResponse(what: string, timeoutMs: number, halves = 2): void {
    const before = this.#connection.receivedBytes?.();
    this.#timers.set('response', timeoutMs / 2, () => {
      if (this.#id !== undefined && this.#connection.receivedBytes?.() !== before) this.#sendHeartbeat();
      else if (halves > 1) this.#awaitResponse(what, timeoutMs, halves - 1);
      else this.#close(baseError('deadline-exceeded', { what, timeoutMs }).message);
    });
  }

  /**
   * Ends the session because the agent is stopping. An agent that will restart first notifies the manager, which
   * acknowledges by closing the connection. Without that wait, the daemon could exit before the message is sent, and the
   * node would be marked down after three heartbeat periods.
   */
  #stop(): void {
    const { clock, log, willRestart } = this.#options;
    const reason = 'the agent is stopping';
    const sessionId = this.#id;
    if (sessionId === undefined) {
      this.#close(reason);
      return;
    }
    if (!willRestart()) {
      this.#announceLeave(sessionId);
      return;
    }
    this.#runGuarded('sending the stop notification', () => this.#connection.send({ kind: 'stopping', sessionId }));
    if (this.#closed.signal.aborted) return;
    this.#cancelWork(reason);
    const cancelTimeout = clock.after(STOP_ACK_TIMEOUT_MS, () => {
      log.warn({}, 'the manager did not acknowledge the shutdown; this node may be marked down early');
      this.#finish(reason, false);
    });
    this.#onStopAcknowledged = () => {
      cancelTimeout();
      this.#finish(reason, false);
    };
  }

  /** Requests a drain of the node's tasks. The session stays open, because the drain needs this node's acknowledgment. */
  #announceLeave(sessionId: string): void {
    this.#timers.set('leave', LEAVE_DRAIN_TIMEOUT_MS + this.#broadcastPauseMs, () => {
      this.#options.log.warn({}, 'the manager did not confirm the drain; stopping the tasks anyway');
      this.#close('this node is leaving the swarm');
    });
    this.#runGuarded('sending the leave notification', () => this.#connection.send({ kind: 'leaving', sessionId }));
  }

  #close(reason: string, removed = false): void {
    if (this.#closed.signal.aborted) return;
    this.#cancelWork(reason);
    this.#finish(reason, removed);
  }

  #cancelWork(reason: string): void {
    this.#timers.clear();
    this.#fullSync.cancelRetry();
    this.#logs.closeAll();
    this.#closed.abort(agentError('session-lost', { reason }));
  }

  #finish(reason: string, removed: boolean): void {
    this.#connection.close(reason);
    this.#ended.resolve({
      reason,
      removed,
      wasOpen: this.#id !== undefined,
      ...(this.#retry && { retry: this.#retry }),
    });
  }
}

function serialize(description: NodeDescription): string {
  return JSON.stringify(description, (_key, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value));
}

/** Named timers. Setting a timer replaces the previous one with the same name. */
class Timers<Name extends string> {
  readonly #clock: Clock;
  readonly #timers = new Map<Name, Cancel>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  set(name: Name, delayMs: number, wake: () => void): void {
    this.cancel(name);
    this.#timers.set(name, this.#clock.after(delayMs, wake));
  }

  /** Whether the timer has been set since it was last canceled, even if it has fired. */
  has(name: Name): boolean {
    return this.#timers.has(name);
  }

  cancel(name: Name): void {
    this.#timers.get(name)?.();
    this.#timers.delete(name);
  }

  clear(): void {
    for (const cancelTimer of this.#timers.values()) cancelTimer();
    this.#timers.clear();
  }
}
