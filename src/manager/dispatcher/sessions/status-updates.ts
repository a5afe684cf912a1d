import { type Clock, type Instant, isRetryable, messageOf, RucheError, sleep } from '../../../base/index.ts';
import { hasStaleVolume } from '../../../control/index.ts';
import {
  compareStates,
  equalCanonical,
  hasPrimaryProbe,
  isTerminal,
  maxUnavailable,
  publishAddressesOf,
  reportedAt,
  type Task,
  type TaskId,
  type TaskStatus,
} from '../../../model/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { Outcome, Transaction, View } from '../../../store/index.ts';
import type { Proposer } from '../../proposer.ts';
import type { Session } from './session.ts';

/** The limit on unacknowledged batches per session. */
const MAX_PENDING_BATCHES = 16;

/** The limit on reports in one proposal. Writing and acknowledging 200 reports blocks the event loop for 10 ms. */
const MAX_REPORTS_PER_PROPOSAL = 200;

/** The delay before retrying a failed write (for example, disk full or no leader), in milliseconds. */
const RETRY_DELAY_MS = 1_000;

export interface StatusBatch {
  readonly session: Session;
  readonly batch: number;
  readonly statuses: ReadonlyArray<{ readonly taskId: TaskId; readonly status: TaskStatus }>;
}

export interface StatusUpdaterOptions {
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submitAll'>;
  readonly clock: Clock;
  readonly storeNow: () => Instant;
  readonly log: ManagerLog;
}

interface Report {
  readonly taskId: TaskId;
  readonly session: Session;
  readonly status: TaskStatus;
}

/**
 * Writes the task statuses that agents report to the store. Batches that arrive during one proposal share the next.
 *
 * A batch is acknowledged once each of its statuses is committed or discarded. A status is discarded if its task
 * belongs to another node, no longer exists, or is already in a later state.
 */
export class StatusUpdater {
  readonly #options: StatusUpdaterOptions;
  readonly #pendingBySession = new Map<Session, number>();
  readonly #warnedSessions = new WeakSet<Session>();
  #batches: StatusBatch[] = [];
  #isWriting = false;
  #isStopped = false;

  constructor(options: StatusUpdaterOptions) {
    this.#options = options;
  }

  start(): void {
    this.#isStopped = false;
  }

  stop(): void {
    this.#isStopped = true;
    this.#batches = [];
    this.#pendingBySession.clear();
  }

  /** Whether more batches are waiting than the next proposal can take. */
  get hasBacklog(): boolean {
    return this.#batches.length > MAX_REPORTS_PER_PROPOSAL;
  }

  /** Queues a batch. Returns false if the session exceeded its limits, in which case the caller must close it. */
  add(batch: StatusBatch): boolean {
    const pending = this.#pendingBySession.get(batch.session) ?? 0;
    if (pending >= MAX_PENDING_BATCHES) return false;
    this.#pendingBySession.set(batch.session, pending + 1);
    this.#batches.push(batch);
    if (!this.#isWriting) {
      this.#isWriting = true;
      // Defer to a microtask, so that batches that arrive together share one proposal.
      void Promise.resolve().then(() => this.#writeAll());
    }
    return true;
  }

  async #writeAll(): Promise<void> {
    while (this.#batches.length > 0 && !this.#isStopped) {
      const batches = this.#takeBatches();
      let reports = mergeReports(batches);
      while (reports.length > 0 && !this.#isStopped) {
        const retries = await this.#write(reports.slice(0, MAX_REPORTS_PER_PROPOSAL));
        reports = [...reports.slice(MAX_REPORTS_PER_PROPOSAL), ...retries];
      }
      if (!this.#isStopped) for (const batch of batches) this.#acknowledge(batch);
    }
    this.#isWriting = false;
  }

  /** Dequeues the first batch and as many more as fit in one proposal. Thousands of agents may report together. */
  #takeBatches(): readonly StatusBatch[] {
    let count = 0;
    let reports = 0;
    for (const { statuses } of this.#batches) {
      reports += Math.max(1, statuses.length);
      if (count > 0 && reports > MAX_REPORTS_PER_PROPOSAL) break;
      count++;
    }
    return this.#batches.splice(0, count);
  }

  #acknowledge({ session, batch }: StatusBatch): void {
    const pending = (this.#pendingBySession.get(session) ?? 1) - 1;
    if (pending > 0) this.#pendingBySession.set(session, pending);
    else this.#pendingBySession.delete(session);
    session.send({ kind: 'statusesAck', batch });
  }

  /** Submits one proposal and returns the reports that must be retried. */
  async #write(reports: readonly Report[]): Promise<Report[]> {
    const { view, proposer, storeNow, log } = this.#options;
    const now = storeNow();
    const submitted: Report[] = [];
    const transactions: Transaction[] = [];
    for (const report of reports) {
      const transaction = transactionFor(view, report, now);
      if (transaction === undefined) {
        this.#warnIfWrongNode(report);
        continue;
      }
      submitted.push(report);
      transactions.push(transaction);
    }
    if (transactions.length === 0) return [];
    const results = await proposer.submitAll(transactions, 'status');
    const failure = results.find((result) => result.status === 'rejected' && isRetryable(result.reason));
    if (failure?.status === 'rejected' && !this.#isStopped) {
      log.warn({ reports: submitted.length, error: messageOf(failure.reason) }, 'failed to write task statuses');
      await sleep(this.#options.clock, RETRY_DELAY_MS);
      this.#dropClosedSessions();
    }
    return submitted.filter((report, index) => this.#shouldRetry(results[index], report));
  }

  /** Logs a warning, once per session, if the report is for another node's task. */
  #warnIfWrongNode({ taskId, session }: Report): void {
    const { view, log } = this.#options;
    const task = view.get('task', taskId);
    const owner = task?.NodeID;
    if (owner === undefined || owner === session.nodeId || this.#warnedSessions.has(session)) return;
    this.#warnedSessions.add(session);
    const service = view.get('service', task?.ServiceID ?? '')?.Spec.Name;
    log.warn(
      { nodeId: session.nodeId, service, taskId, owner },
      'rejected task status: the task is assigned to another node',
    );
  }

  #shouldRetry(result: PromiseSettledResult<Outcome> | undefined, { taskId }: Report): boolean {
    if (result === undefined) return true;
    if (result.status === 'fulfilled') return !result.value.applied;
    if (result.reason instanceof RucheError && !isRetryable(result.reason)) {
      // A retry can never succeed, so drop the status instead of blocking its batch forever.
      const { view, log } = this.#options;
      const service = view.get('service', view.get('task', taskId)?.ServiceID ?? '')?.Spec.Name;
      log.error({ service, taskId, error: messageOf(result.reason) }, 'dropped a task status that cannot be written');
      return false;
    }
    return true;
  }

  /**
   * Drops the batches of closed sessions, so that they do not accumulate during an outage. Agents resend unacknowledged
   * statuses in their next session.
   */
  #dropClosedSessions(): void {
    this.#batches = this.#batches.filter(({ session }) => !session.isClosed);
    for (const session of this.#pendingBySession.keys()) if (session.isClosed) this.#pendingBySession.delete(session);
  }
}

/** Merges batches into one report per task, keeping the last report with the most advanced state. */
function mergeReports(batches: readonly StatusBatch[]): Report[] {
  const reports = new Map<string, Report>();
  for (const { session, statuses } of batches) {
    for (const { taskId, status } of statuses) {
      const key = `${session.nodeId}/${taskId}`;
      const existing = reports.get(key);
      if (existing !== undefined && compareStates(status.State, existing.status.State) < 0) continue;
      reports.set(key, { taskId, session, status });
    }
  }
  return [...reports.values()];
}

function transactionFor(view: View, report: Report, now: Instant): Transaction | undefined {
  const { taskId, session } = report;
  const task = view.get('task', taskId);
  if (task === undefined || task.NodeID !== session.nodeId) return undefined;
  const trusted = withoutExtraPorts(view, task, withoutForgedRole(view, task, report.status));
  const status = withoutStaleCompletion(view, task, trusted);
  if (!shouldStore(task, status) || isSuperseded(view, session)) return undefined;
  const service = status.Probes && view.get('service', task.ServiceID);
  const hasBudget = service !== undefined && maxUnavailable(service.Spec) !== undefined;
  const object: Task = { ...task, Status: status, Internal: reportedAt(task, status, now, hasBudget) };
  return {
    preconditions: [{ kind: 'revision', table: 'task', id: taskId, revision: task.Internal.Revision }],
    changes: [{ kind: 'put', table: 'task', object }],
  };
}

/**
 * Turns the completion of a task whose volume has left its node into a shutdown. Its work is in an old copy, so it must
 * neither make a run succeed nor stop the task that repeats it.
 */
function withoutStaleCompletion(view: View, task: Task, status: TaskStatus): TaskStatus {
  if (status.State !== 'complete' || isTerminal(task.Status.State) || !hasStaleVolume(view, task)) return status;
  const Err = 'its result does not count, because its volume has been replaced by the data on another node';
  return { ...status, State: 'shutdown', Message: 'shutdown', Err };
}

/** Drops the result of a primary probe that the task does not have. A primary is chosen for `ruche exec` and survives a scale-down. */
function withoutForgedRole(view: View, task: Task, status: TaskStatus): TaskStatus {
  if (status.Probes?.Primary === undefined) return status;
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  if (hasPrimaryProbe(template?.Spec.ContainerSpec)) return status;
  const { Primary: _primary, ...Probes } = status.Probes;
  return { ...status, Probes };
}

/** Drops the ports that a task cannot have, with which a worker could fill the memory of every manager. */
function withoutExtraPorts(view: View, task: Task, status: TaskStatus): TaskStatus {
  const reported = status.PortStatus?.Ports;
  if (reported === undefined) return status;
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  const addressesOf = publishAddressesOf(template?.Spec.ContainerSpec);
  const hostPorts = (template?.EndpointSpec?.Ports ?? []).filter(({ PublishMode }) => PublishMode === 'host');
  // For a port on all addresses, Docker Engine can choose one number for IPv4 and another for IPv6.
  const limit = hostPorts.reduce((sum, port) => sum + (addressesOf(port).length || 2), 0);
  return reported.length <= limit ? status : { ...status, PortStatus: { Ports: reported.slice(0, limit) } };
}

/**
 * Whether the store records a newer session for the node. The agent resends unacknowledged statuses in that session, so
 * another manager may already have written newer ones.
 */
function isSuperseded(view: View, { id, isClosed, isRegistered, nodeId }: Session): boolean {
  return isClosed && isRegistered && view.get('node', nodeId)?.Internal.SessionID !== id;
}

/** The observed state never moves backward, and agents may not report `remove` or `orphaned`. */
function shouldStore(task: Task, status: TaskStatus): boolean {
  // The task is bound to the node but not yet assigned. The agent can only know it from state that a restore rolled
  // back, and the task has no addresses allocated.
  if (compareStates(task.Status.State, 'assigned') < 0) return false;
  if (status.State === 'remove' || status.State === 'orphaned') return false;
  // The agent's report that it has stopped the task would hide why the task was moved. An exclusive task needs that report.
  if (isTerminal(task.Status.State) && task.Status.Reason === 'moved') return false;
  return compareStates(status.State, task.Status.State) >= 0 && !equalCanonical(status, task.Status);
}
