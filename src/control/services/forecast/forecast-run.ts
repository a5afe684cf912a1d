import type { Instant, Random } from '../../../base/index.ts';
import { clockOffsetMs, compareStates, isTerminal, type Task, type TaskId } from '../../../model/index.ts';
import type { Changed, Store, Transaction } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { allocateLoop } from '../../network/allocator/index.ts';
import { affinityLoop } from '../../placement/affinity/index.ts';
import { scheduleLoop } from '../../placement/scheduler/index.ts';
import { restartLoop } from '../../replicas/restart/index.ts';
import { isAssigned, isLive, replaceTask, withObservedStatus, withPreparation } from '../../replicas/tasks/index.ts';
import type { LoopContext, QuarantineReport } from '../../runtime/loop.ts';
import { pipeline } from '../../runtime/pipeline.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { MAX_CHANGES_PER_PASS } from '../../runtime/worklist.ts';
import { volumeRecordLoop } from '../../volumes/records/index.ts';
import { globalLoop } from '../global/index.ts';
import { replicateLoop } from '../replicated/index.ts';
import { updateLoop } from '../update/index.ts';

/** How far a forecast looks ahead, in milliseconds. It covers the default waits for a node, a volume and a drain. */
const HORIZON_MS = 3_600_000;

/** A rolling update takes about five passes for each batch of tasks. More passes than this mean that a loop is stuck. */
const MAX_PASSES = 200_000;

/**
 * Runs the leader's control loops on a private store until they have nothing left to do. Time is virtual, and every
 * node that is up starts and stops its tasks at once. It records its changes, so that the caller can undo them.
 *
 * The loops for jobs are left out, because the duration of a job is unknown. A running one keeps its reservation.
 */
export class ForecastRun {
  /** All changes so far, in order. */
  readonly changes: Changed[] = [];
  readonly #store: Store;
  readonly #random: Random;
  #now: Instant;
  readonly #loops = pipeline('forecast', [
    volumeRecordLoop(),
    // A forecast applies only the end result of a move.
    restartLoop(() => false),
    affinityLoop(),
    replicateLoop(),
    globalLoop(),
    updateLoop(),
    allocateLoop(),
    scheduleLoop(),
  ]);
  /** The tasks whose node may have to act. */
  readonly #unreported = new Set<TaskId>();

  constructor(store: Store, now: Instant, random: Random) {
    this.#store = store;
    this.#now = Math.max(now, store.storeTime);
    this.#random = random;
    this.#loops.start(store);
  }

  get context(): LoopContext {
    return { now: this.#now, random: this.#random, clockOffsetMs: clockOffsetMs(this.#store), onQuarantined: fail };
  }

  /** Applies transactions as one log entry. Returns whether all of them met their preconditions. */
  apply(transactions: readonly Transaction[]): boolean {
    const entry = { version: 1, epoch: 1, storeTime: this.#now, transactions } as const;
    const { commit, outcomes } = this.#store.apply(this.#store.index + 1, entry);
    this.#loops.mark(commit);
    for (const changed of commit.changes) {
      this.changes.push(changed);
      if (changed.table === 'task' && changed.after !== undefined) this.#unreported.add(changed.after.ID);
    }
    return outcomes.every(({ applied }) => applied);
  }

  /** Lets the nodes finish what the store has already asked of them. */
  *includeUnfinishedTasks(): Generator<undefined> {
    yield* eachInSteps(this.#store.list('task'), (task) => {
      if (this.#nextState(task) !== undefined || task.Internal.Preparation !== undefined) this.#unreported.add(task.ID);
    });
  }

  /**
   * Runs the loops, yielding after every few milliseconds of work.
   *
   * @throws {RucheError} `forecast-unsettled` if the loops never come to rest. The error of a loop passes through.
   */
  *settle(): Generator<undefined> {
    const end = this.#now + HORIZON_MS;
    for (let passes = 0; passes < MAX_PASSES; passes++) {
      const decided = yield* this.#reconcile();
      if (decided.length > 0) this.apply(decided);
      const reports = this.#takeReports();
      if (reports.length > 0) this.apply(reports);
      yield;
      if (decided.length > 0 || reports.length > 0 || this.#unreported.size > 0) continue;
      const next = this.#loops.nextDeadline();
      if (next === undefined || next > end) return;
      this.#now = Math.max(this.#now, next);
    }
    throw controlError('forecast-unsettled');
  }

  *#reconcile(): Generator<undefined, readonly Transaction[]> {
    const steps = this.#loops.reconcileInSteps?.(this.#store, this.context);
    return steps === undefined ? this.#loops.reconcile(this.#store, this.context) : yield* steps;
  }

  #takeReports(): readonly Transaction[] {
    const { context } = this;
    const reports: Transaction[] = [];
    for (const id of this.#unreported) {
      if (reports.length >= MAX_CHANGES_PER_PASS) break;
      this.#unreported.delete(id);
      const task = this.#store.get('task', id);
      const State = task && this.#nextState(task);
      const preparation = task?.Internal.Preparation;
      if (task !== undefined && State === undefined && preparation?.State === 'fetching')
        reports.push(replaceTask(task, withPreparation(task, { ...preparation, State: 'done' })));
      if (task !== undefined && State !== undefined)
        reports.push(replaceTask(task, withObservedStatus(task, { State, Message: State }, context)));
    }
    return reports;
  }

  /** Returns the state that the task's node would report next, if any. */
  #nextState(task: Task): 'running' | 'shutdown' | undefined {
    if (!isAssigned(task) || isTerminal(task.Status.State)) return undefined;
    const node = this.#store.get('node', task.NodeID ?? '');
    if (node === undefined || node.Status.State === 'down') return undefined;
    if (!isLive(task)) return 'shutdown';
    const mayStart = task.DesiredState !== 'ready' && compareStates(task.Status.State, 'running') < 0;
    return mayStart ? 'running' : undefined;
  }
}

/** The leader skips an object that makes a loop throw. A forecast without that object would be wrong. */
function fail({ error }: QuarantineReport): never {
  throw error;
}
