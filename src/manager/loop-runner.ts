import {
  AssertionFailed,
  Backoff,
  type Cancel,
  type Clock,
  type Instant,
  messageOf,
  type Random,
  RucheError,
  sleep,
} from '../base/index.ts';
import { type Loop, type LoopContext, type QuarantineReport, revertedChanges, runSteps } from '../control/index.ts';
import { clockOffsetMs } from '../model/index.ts';
import type { ManagerLog, NextTurn } from '../replication/index.ts';
import { type Commit, type Outcome, sizeOf, type Transaction, type View } from '../store/index.ts';
import { isPermanentRejection, type Proposer } from './proposer.ts';

/** The backoff before a loop that threw is restarted. */
const RESTART_BACKOFF = { initialMs: 1_000, maxMs: 60_000 };

/** The delay before retrying rejected proposals, for example when the disk is full or there is no leader. */
const RETRY_DELAY_MS = 1_000;

/**
 * The maximum number of consecutive reconcile passes that propose nothing but request an immediate rerun. A loop that
 * exceeds it is considered stuck and backs off. The limit grows with the task count, because a new leader loads tasks
 * in batches: a million tasks take about 700 passes.
 */
const MAX_IDLE_PASSES = 1_000;
const TASKS_PER_IDLE_PASS = 250;

/** A pass with at least this many changes yields to the event loop before encoding them, which takes 1 ms per 100. */
const LARGE_CHANGES = 100;

/** The maximum sleep before a deadline is checked again. Store time can run faster than the clock while it slews. */
const MAX_SLEEP_MS = 60_000;

export interface LoopRunnerOptions {
  readonly loop: Loop;
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submitAll'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly storeNow: () => Instant;
  readonly nextTurn: NextTurn;
  /** Prevents `view` from changing until the returned function is called. */
  readonly pinView: () => Cancel;
  readonly load?: { readonly rolloutSlowdown: number };
  readonly log: ManagerLog;
  /** Called for each quarantined object, for metrics. */
  readonly onQuarantined?: (report: QuarantineReport) => void;
}

/**
 * Runs one control loop while this manager is the leader.
 *
 * Commits mark the loop dirty. The loop runs one reconcile pass for all commits of an event loop turn, and it runs the
 * next pass only after all of its proposals have an outcome. A loop that throws is restarted from the store after a
 * backoff, without affecting other loops.
 */
export class LoopRunner {
  readonly #options: LoopRunnerOptions;
  readonly #context: Omit<LoopContext, 'now'>;
  #isRunning = false;
  /** Incremented by every start and stop. Work from an older generation exits without effect. */
  #generation = 0;
  #isReconciling = false;
  #isDirty = false;
  #backoffUntil: Instant = 0;
  readonly #backoff = new Backoff(RESTART_BACKOFF);
  #needsStart = true;
  #idlePasses = 0;
  #cancelTimer: Cancel | undefined;

  constructor(options: LoopRunnerOptions) {
    this.#options = options;
    this.#context = { random: options.random, onQuarantined: (report) => this.#onQuarantined(report) };
  }

  /** Starts the loop when this manager becomes the leader. */
  start(): void {
    this.stop();
    this.#isRunning = true;
    this.#needsStart = true;
    this.#backoffUntil = 0;
    this.#backoff.reset();
    this.#wake();
  }

  stop(): void {
    this.#isRunning = false;
    this.#generation++;
    this.#isReconciling = false;
    this.#sleep(undefined);
  }

  /** Must be called for every commit, in the event loop turn that applied it. */
  onCommit(commit: Commit): void {
    if (!this.#isRunning || this.#needsStart) return;
    const { loop } = this.#options;
    let isAffected = true;
    this.#guard(() => {
      if (loop.dependsOn !== undefined) isAffected = commit.changes.some((changed) => loop.dependsOn?.(changed));
      if (isAffected) loop.mark(commit);
    });
    if (isAffected) this.#wake();
  }

  #wake(): void {
    if (!this.#isRunning) return;
    this.#isDirty = true;
    if (this.#isReconciling) return;
    this.#isReconciling = true;
    const generation = this.#generation;
    // Defer to a later turn, so that one pass covers all commits of this turn, and so that applying and reconciling do
    // not form one long step.
    void this.#options.nextTurn().then(() => this.#reconcileWhileDirty(generation));
  }

  async #reconcileWhileDirty(generation: number): Promise<void> {
    while (generation === this.#generation && this.#isDirty && !this.#isBackingOff()) {
      this.#isDirty = false;
      const transactions = await this.#reconcile(generation);
      if (generation !== this.#generation) return;
      if (transactions.length === 0 || isLarge(transactions)) await this.#options.nextTurn();
      if (generation !== this.#generation) return;
      if (transactions.length > 0) await this.#propose(transactions, generation);
      if (generation !== this.#generation) return;
      if (!this.#isDirty) this.#scheduleDeadline(transactions.length > 0);
    }
    if (generation !== this.#generation) return;
    this.#isReconciling = false;
    if (this.#isBackingOff()) this.#sleep(this.#backoffUntil - this.#options.clock.now());
  }

  async #reconcile(generation: number): Promise<readonly Transaction[]> {
    const { loop, view, storeNow, nextTurn, pinView } = this.#options;
    if (this.#needsStart) {
      this.#guard(() => {
        // A pipeline defers its initial reads to its reconcile passes.
        runSteps(loop.start(view));
        this.#needsStart = false;
      });
      // Loading the initial state counts as a separate step.
      this.#isDirty = true;
      return [];
    }
    const rolloutSlowdown = this.#options.load?.rolloutSlowdown ?? 1;
    const context = { ...this.#context, rolloutSlowdown, now: storeNow(), clockOffsetMs: clockOffsetMs(view) };
    const steps = loop.reconcileInSteps?.(view, context) ?? inOneStep(() => loop.reconcile(view, context));
    const release = pinView();
    try {
      for (;;) {
        const step = this.#step(steps);
        if (step.done === true) return step.value;
        await nextTurn();
        if (generation !== this.#generation) return [];
      }
    } finally {
      release();
    }
  }

  /** Runs one step of a pass. If the step throws, the pass ends without transactions. */
  #step(steps: Iterator<undefined, readonly Transaction[]>): IteratorResult<undefined, readonly Transaction[]> {
    let step: IteratorResult<undefined, readonly Transaction[]> = { done: true, value: [] };
    this.#guard(() => {
      step = steps.next();
      if (step.done === true) this.#backoff.reset();
    });
    return step;
  }

  async #propose(transactions: readonly Transaction[], generation: number): Promise<void> {
    const { proposer, log, loop } = this.#options;
    const results = await proposer.submitAll(transactions, 'control');
    if (generation !== this.#generation) return;
    const errors = transactions.flatMap((transaction, at) => {
      const result = results[at];
      return result?.status === 'rejected' && !this.#handlePermanentRejection(transaction, result.reason)
        ? [result.reason]
        : [];
    });
    if (errors.length > 0) log.warn({ loop: loop.name, error: messageOf(errors[0]) }, 'failed to commit loop changes');
    if (results.some(isOutcomeUnknown)) await this.#flushUnknownOutcomes(generation);
    if (generation !== this.#generation) return;
    const dropped = transactions.filter((_, at) => !isApplied(results[at]));
    if (dropped.length > 0) this.#markAgain(dropped);
    if (errors.length > 0) this.#backOff(RETRY_DELAY_MS);
  }

  /**
   * Reports a permanently rejected transaction to the loop, so that it can stop proposing it. Returns false if the
   * error is transient or the loop has no `onRejected` handler.
   */
  #handlePermanentRejection(transaction: Transaction, reason: unknown): boolean {
    const { loop, storeNow } = this.#options;
    if (loop.onRejected === undefined || !isPermanentRejection(reason)) return false;
    this.#guard(() => loop.onRejected?.(transaction, reason, { ...this.#context, now: storeNow() }));
    return true;
  }

  /**
   * Waits until proposals with an unknown outcome have either been applied or can no longer be applied. It commits an
   * empty transaction, which is ordered after them in the Raft log. Reconciling before that could create the same
   * objects twice.
   */
  async #flushUnknownOutcomes(generation: number): Promise<void> {
    const { proposer, log, loop, clock } = this.#options;
    while (generation === this.#generation) {
      const [result] = await proposer.submitAll([EMPTY_TRANSACTION], 'control');
      if (result?.status !== 'rejected' || generation !== this.#generation) return;
      log.warn({ loop: loop.name, error: messageOf(result.reason) }, 'Raft log is not responding');
      await sleep(clock, RETRY_DELAY_MS);
    }
  }

  /** Marks the objects of transactions that were not applied again, with their state in the store. */
  #markAgain(dropped: readonly Transaction[]): void {
    const { loop, view } = this.#options;
    const changes = dropped.flatMap((transaction) => revertedChanges(transaction, view));
    this.#guard(() => loop.mark({ index: view.index, storeTime: view.storeTime, changes }));
    this.#isDirty = true;
  }

  /** Schedules the next pass for the loop's deadline, at which it must run even without a commit. */
  #scheduleDeadline(hasProposed: boolean): void {
    if (this.#needsStart) return;
    let deadline: Instant | undefined;
    this.#guard(() => {
      deadline = this.#options.loop.nextDeadline();
    });
    if (this.#needsStart) return;
    if (deadline === undefined) {
      this.#idlePasses = 0;
      this.#sleep(undefined);
      return;
    }
    const delayMs = deadline - this.#options.storeNow();
    if (delayMs > 0) {
      this.#idlePasses = 0;
      this.#sleep(delayMs);
      return;
    }
    this.#isDirty = true;
    this.#idlePasses = hasProposed ? 0 : this.#idlePasses + 1;
    if (this.#idlePasses < MAX_IDLE_PASSES + this.#options.view.count('task') / TASKS_PER_IDLE_PASS) return;
    this.#idlePasses = 0;
    this.#options.log.error({ loop: this.#options.loop.name }, 'loop is spinning without making progress');
    this.#backOff(RESTART_BACKOFF.initialMs);
  }

  #sleep(ms: number | undefined): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    if (ms === undefined || !this.#isRunning) return;
    this.#cancelTimer = this.#options.clock.after(Math.min(Math.max(0, ms), MAX_SLEEP_MS), () => this.#wake());
  }

  #isBackingOff(): boolean {
    return this.#options.clock.now() < this.#backoffUntil;
  }

  #backOff(ms: number): void {
    this.#isDirty = true;
    this.#backoffUntil = this.#options.clock.now() + ms;
  }

  /** Loops quarantine per-object errors. A loop that still throws cannot be trusted and restarts after a backoff. */
  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      const fields = error instanceof AssertionFailed ? error.params : {};
      const { loop, log } = this.#options;
      const backoffMs = this.#backoff.next();
      log.error({ ...fields, loop: loop.name, error: messageOf(error), backoffMs }, 'loop failed');
      this.#needsStart = true;
      this.#backOff(backoffMs);
    }
  }

  #onQuarantined(report: QuarantineReport): void {
    const { loop, key, error, until } = report;
    const fields = error instanceof AssertionFailed ? error.params : {};
    this.#options.log.error({ ...fields, loop, key, until, error: messageOf(error) }, 'object quarantined');
    this.#options.onQuarantined?.(report);
  }
}

function inOneStep<Result>(work: () => Result): Iterator<undefined, Result> {
  return { next: () => ({ done: true, value: work() }) };
}

const EMPTY_TRANSACTION: Transaction = { preconditions: [], changes: [] };

function isOutcomeUnknown(result: PromiseSettledResult<Outcome>): boolean {
  return (
    result.status === 'rejected' && result.reason instanceof RucheError && result.reason.code === 'outcome-unknown'
  );
}

function isLarge(transactions: readonly Transaction[]): boolean {
  let changes = 0;
  for (const transaction of transactions) changes += sizeOf(transaction);
  return changes >= LARGE_CHANGES;
}

function isApplied(result: PromiseSettledResult<Outcome> | undefined): boolean {
  return result?.status === 'fulfilled' && result.value.applied;
}
