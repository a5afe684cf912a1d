import { type Clock, type Instant, isRetryable, messageOf, RucheError, sleep } from '../../../base/index.ts';
import {
  compareStates,
  equalCanonical,
  observedAt,
  type Task,
  type TaskId,
  type TaskStatus,
} from '../../../model/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { Outcome, Transaction, View } from '../../../store/index.ts';
import type { Proposer } from '../../proposer.ts';
import type { Session } from './session.ts';

/** Statuses of one batch. A node with as many tasks would take minutes to start them all anyway. */
export const MAX_BATCH_STATUSES = 5_000;

/** Batches of one session that may wait for their acknowledgement. */
export const MAX_WAITING_BATCHES = 16;

/** Reports of one proposal, so that thousands do not hold up the event loop: to write 200 down and acknowledge them takes 10 ms. */
const MAX_REPORTS_AT_ONCE = 200;

/** Rest, ms, after statuses could not be written (disk full, no leader). */
const REFUSED_REST_MS = 1_000;

export interface StatusBatch {
  readonly session: Session;
  readonly batch: number;
  readonly statuses: ReadonlyArray<{ readonly taskId: TaskId; readonly status: TaskStatus }>;
}

export interface StatusIntakeOptions {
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
 * Brings what agents report into the store. Batches that arrived since the last proposal share the next; a batch is acknowledged
 * when everything in it is committed, or is of no use: of another node, of a task that is gone, or older than what the store has.
 */
export class StatusIntake {
  readonly #options: StatusIntakeOptions;
  readonly #waitingOf = new Map<Session, number>();
  readonly #toldOf = new WeakSet<Session>();
  #batches: StatusBatch[] = [];
  #isWriting = false;
  #isStopped = false;

  constructor(options: StatusIntakeOptions) {
    this.#options = options;
  }

  start(): void {
    this.#isStopped = false;
  }

  stop(): void {
    this.#isStopped = true;
    this.#batches = [];
    this.#waitingOf.clear();
  }

  /** Takes a batch. False when the session sends more than it may: it must end. */
  add(batch: StatusBatch): boolean {
    const waiting = this.#waitingOf.get(batch.session) ?? 0;
    if (waiting >= MAX_WAITING_BATCHES || batch.statuses.length > MAX_BATCH_STATUSES) return false;
    this.#waitingOf.set(batch.session, waiting + 1);
    this.#batches.push(batch);
    if (!this.#isWriting) {
      this.#isWriting = true;
      // In a later microtask: what arrives in the same turn goes into the same proposal.
      Promise.resolve().then(() => this.#writeAll());
    }
    return true;
  }

  async #writeAll(): Promise<void> {
    while (this.#batches.length > 0 && !this.#isStopped) {
      const batches = this.#takeBatches();
      let reports = merged(batches);
      while (reports.length > 0 && !this.#isStopped) {
        const again = await this.#write(reports.slice(0, MAX_REPORTS_AT_ONCE));
        reports = [...reports.slice(MAX_REPORTS_AT_ONCE), ...again];
      }
      if (!this.#isStopped) for (const batch of batches) this.#acknowledge(batch);
    }
    this.#isWriting = false;
  }

  /** The first, and as many of the next as one proposal holds with it: thousands of agents may have something to say at once. */
  #takeBatches(): readonly StatusBatch[] {
    let count = 0;
    let reports = 0;
    for (const { statuses } of this.#batches) {
      reports += Math.max(1, statuses.length);
      if (count > 0 && reports > MAX_REPORTS_AT_ONCE) break;
      count++;
    }
    return this.#batches.splice(0, count);
  }

  #acknowledge({ session, batch }: StatusBatch): void {
    const waiting = (this.#waitingOf.get(session) ?? 1) - 1;
    if (waiting > 0) this.#waitingOf.set(session, waiting);
    else this.#waitingOf.delete(session);
    session.send({ kind: 'statusesAck', batch });
  }

  /** One proposal; returns the reports that are to be tried again. */
  async #write(reports: readonly Report[]): Promise<Report[]> {
    const { view, proposer, storeNow, log } = this.#options;
    const now = storeNow();
    const tried: Report[] = [];
    const transactions: Transaction[] = [];
    for (const report of reports) {
      const transaction = transactionFor(view, report, now);
      if (transaction === undefined) {
        this.#tellIfForeign(report);
        continue;
      }
      tried.push(report);
      transactions.push(transaction);
    }
    if (transactions.length === 0) return [];
    const results = await proposer.submitAll(transactions, 'status');
    const refused = results.find((result) => result.status === 'rejected' && isRetryable(result.reason));
    if (refused?.status === 'rejected' && !this.#isStopped) {
      log.warn({ reports: tried.length, error: messageOf(refused.reason) }, 'task statuses not written');
      await sleep(this.#options.clock, REFUSED_REST_MS);
      this.#dropEnded();
    }
    return tried.filter((report, at) => this.#isToRetry(results[at], report));
  }

  /** Once a session. */
  #tellIfForeign({ taskId, session }: Report): void {
    const { view, log } = this.#options;
    const owner = view.get('task', taskId)?.NodeID;
    if (owner === undefined || owner === session.nodeId || this.#toldOf.has(session)) return;
    this.#toldOf.add(session);
    log.warn({ nodeId: session.nodeId, taskId, owner }, 'status refused: the task is of another node');
  }

  #isToRetry(result: PromiseSettledResult<Outcome> | undefined, { taskId }: Report): boolean {
    if (result === undefined) return true;
    if (result.status === 'fulfilled') return !result.value.applied;
    if (result.reason instanceof RucheError && !isRetryable(result.reason)) {
      // It will never fit; the batch must not wait for it for ever.
      this.#options.log.error({ taskId, error: messageOf(result.reason) }, 'task status dropped');
      return false;
    }
    return true;
  }

  /** What waits through an outage is that of live sessions: agents send what was not acknowledged again in their next one. */
  #dropEnded(): void {
    this.#batches = this.#batches.filter(({ session }) => !session.isEnded);
    for (const session of this.#waitingOf.keys()) if (session.isEnded) this.#waitingOf.delete(session);
  }
}

/** One report a task: of several, the last of the furthest state. */
function merged(batches: readonly StatusBatch[]): Report[] {
  const reports = new Map<string, Report>();
  for (const { session, statuses } of batches) {
    for (const { taskId, status } of statuses) {
      const key = `${session.nodeId}/${taskId}`;
      const known = reports.get(key);
      if (known !== undefined && compareStates(status.State, known.status.State) < 0) continue;
      reports.set(key, { taskId, session, status });
    }
  }
  return [...reports.values()];
}

function transactionFor(view: View, report: Report, now: Instant): Transaction | undefined {
  const { taskId, session, status } = report;
  const task = view.get('task', taskId);
  if (task === undefined || task.NodeID !== session.nodeId || !isNews(task, status)) return undefined;
  if (isSuperseded(view, session)) return undefined;
  const object: Task = { ...task, Status: status, Internal: observedAt(task, status.State, now) };
  return {
    preconditions: [{ kind: 'revision', table: 'task', id: taskId, revision: task.Internal.Revision }],
    changes: [{ kind: 'put', table: 'task', object }],
  };
}

/** Another manager may have heard the same and more since: what was not acknowledged here, the agent told it again. */
function isSuperseded(view: View, { id, isEnded, isRegistered, nodeId }: Session): boolean {
  return isEnded && isRegistered && view.get('node', nodeId)?.Internal.SessionID !== id;
}

/** An observed state never goes down; `remove` and `orphaned` are not an agent's to say. */
function isNews(task: Task, status: TaskStatus): boolean {
  // Bound to its node, and not given to it yet: the node knows it from a time that a restore undid, and it has no addresses here.
  if (compareStates(task.Status.State, 'assigned') < 0) return false;
  if (status.State === 'remove' || status.State === 'orphaned') return false;
  return compareStates(status.State, task.Status.State) >= 0 && !equalCanonical(status, task.Status);
}
