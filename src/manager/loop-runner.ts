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
import { type Loop, type LoopContext, type Quarantined, takeAll, takenBack } from '../control/index.ts';
import type { ManagerLog, NextTurn } from '../replication/index.ts';
import { type Commit, type Outcome, sizeOf, type Transaction, type View } from '../store/index.ts';
import type { Proposer } from './proposer.ts';

/** The backoff before a loop that threw is restarted. */
const RESTART_BACKOFF = { initialMs: 1_000, maxMs: 60_000 };

/** Rest, ms, after proposals could not be written (disk full, no leader): the disk is not asked again at once. */
const REFUSED_REST_MS = 1_000;

/**
 * Acts in a row that decide nothing and ask to be called at once; a loop that does so longer is taken for stuck, and rests. A new leader
 * reads the tasks part by part: a million in some 700 acts.
 */
const MAX_IDLE_ACTS = 1_000;
const TASKS_AN_IDLE_ACT = 250;

/** Changes whose encoding is a step of its own, after the act that decided them: a hundred take 1 ms. */
const LARGE_CHANGES = 100;

/** Longest sleep, ms: store time may run faster than the clock while it slews, so a deadline is looked at again. */
const LONGEST_SLEEP_MS = 60_000;

export interface LoopRunnerOptions {
  readonly loop: Loop;
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submitAll'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly storeNow: () => Instant;
  readonly nextTurn: NextTurn;
  /** Has `view` stay as it is until the returned function is called. */
  readonly hold: () => Cancel;
  readonly log: ManagerLog;
  /** Told of each object that gets a rest, for metrics. */
  readonly onQuarantined?: (report: Quarantined) => void;
}

/**
 * Runs one control loop while this manager leads. Commits mark; the loop acts once for all commits of a turn, and again only when
 * everything that it proposed has an outcome. A loop that throws rests, then begins anew from the store; the others go on.
 */
export class LoopRunner {
  readonly #options: LoopRunnerOptions;
  readonly #context: Omit<LoopContext, 'now'>;
  #isRunning = false;
  /** Raised by every start and stop: what was begun under an older one ends without effect. */
  #generation = 0;
  #isActing = false;
  #isMarked = false;
  #restUntil: Instant = 0;
  readonly #backoff = new Backoff(RESTART_BACKOFF);
  #needsStart = true;
  #idleActs = 0;
  #alarm: Cancel | undefined;

  constructor(options: LoopRunnerOptions) {
    this.#options = options;
    this.#context = { random: options.random, quarantined: (report) => this.#noteQuarantined(report) };
  }

  /** A leadership begins. */
  start(): void {
    this.stop();
    this.#isRunning = true;
    this.#needsStart = true;
    this.#restUntil = 0;
    this.#backoff.reset();
    this.#wake();
  }

  stop(): void {
    this.#isRunning = false;
    this.#generation++;
    this.#isActing = false;
    this.#sleep(undefined);
  }

  /** Every commit, in the turn that applied it. */
  noteCommit(commit: Commit): void {
    if (!this.#isRunning || this.#needsStart) return;
    this.#guard(() => this.#options.loop.mark(commit));
    this.#wake();
  }

  #wake(): void {
    if (!this.#isRunning) return;
    this.#isMarked = true;
    if (this.#isActing) return;
    this.#isActing = true;
    const generation = this.#generation;
    // In a later turn: what is applied in this one is all marked before it acts, and applying and acting are two steps.
    this.#options.nextTurn().then(() => this.#actWhileMarked(generation));
  }

  async #actWhileMarked(generation: number): Promise<void> {
    while (generation === this.#generation && this.#isMarked && !this.#isResting()) {
      this.#isMarked = false;
      const transactions = await this.#act(generation);
      if (generation !== this.#generation) return;
      if (transactions.length === 0 || isLarge(transactions)) await this.#options.nextTurn();
      if (generation !== this.#generation) return;
      if (transactions.length > 0) await this.#propose(transactions, generation);
      if (generation !== this.#generation) return;
      if (!this.#isMarked) this.#followDeadline(transactions.length > 0);
    }
    if (generation !== this.#generation) return;
    this.#isActing = false;
    if (this.#isResting()) this.#sleep(this.#restUntil - this.#options.clock.now());
  }

  async #act(generation: number): Promise<readonly Transaction[]> {
    const { loop, view, storeNow, nextTurn, hold } = this.#options;
    if (this.#needsStart) {
      this.#guard(() => {
        // A pipeline leaves what it reads to its acts.
        takeAll(loop.start(view));
        this.#needsStart = false;
      });
      // To read all there is is a step of its own.
      this.#isMarked = true;
      return [];
    }
    const context = { ...this.#context, now: storeNow() };
    const steps = loop.actInSteps?.(view, context) ?? inOneStep(() => loop.act(view, context));
    const release = hold();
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

  /** One that throws is the last, and decided nothing. */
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
    const refused = transactions.flatMap((transaction, at) => {
      const result = results[at];
      return result?.status === 'rejected' && !this.#leaveOut(transaction, result.reason) ? [result.reason] : [];
    });
    if (refused.length > 0) log.warn({ loop: loop.name, error: messageOf(refused[0]) }, 'changes not written');
    if (results.some(isUnknown)) await this.#outwait(generation);
    if (generation !== this.#generation) return;
    const dropped = transactions.filter((_, at) => !isApplied(results[at]));
    if (dropped.length > 0) this.#markAgain(dropped);
    if (refused.length > 0) this.#rest(REFUSED_REST_MS);
  }

  /** What the log would refuse again and again is the loop's to leave out, if it can. */
  #leaveOut(transaction: Transaction, reason: unknown): boolean {
    const { loop, storeNow } = this.#options;
    if (loop.refuse === undefined || !isForGood(reason)) return false;
    this.#guard(() => loop.refuse?.(transaction, reason, { ...this.#context, now: storeNow() }));
    return true;
  }

  /**
   * Resolves when what may still be applied is, or never will be: it stands in the log before what is proposed now. Decided on the
   * view before that, what creates objects would create them twice.
   */
  async #outwait(generation: number): Promise<void> {
    const { proposer, log, loop, clock } = this.#options;
    while (generation === this.#generation) {
      const [result] = await proposer.submitAll([nothing], 'control');
      if (result?.status !== 'rejected' || generation !== this.#generation) return;
      log.warn({ loop: loop.name, error: messageOf(result.reason) }, 'log does not answer');
      await sleep(clock, REFUSED_REST_MS);
    }
  }

  /** Tells the loop that what it expected did not come: the objects are as the store has them. */
  #markAgain(dropped: readonly Transaction[]): void {
    const { loop, view } = this.#options;
    const changes = dropped.flatMap((transaction) => takenBack(transaction, view));
    this.#guard(() => loop.mark({ index: view.index, storeTime: view.storeTime, changes }));
    this.#isMarked = true;
  }

  /** Looks when the loop wants to act without a commit. */
  #followDeadline(decided: boolean): void {
    if (this.#needsStart) return;
    let deadline: Instant | undefined;
    this.#guard(() => {
      deadline = this.#options.loop.nextDeadline();
    });
    if (this.#needsStart) return;
    if (deadline === undefined) {
      this.#idleActs = 0;
      this.#sleep(undefined);
      return;
    }
    const inMs = deadline - this.#options.storeNow();
    if (inMs > 0) {
      this.#idleActs = 0;
      this.#sleep(inMs);
      return;
    }
    this.#isMarked = true;
    this.#idleActs = decided ? 0 : this.#idleActs + 1;
    if (this.#idleActs < MAX_IDLE_ACTS + this.#options.view.count('task') / TASKS_AN_IDLE_ACT) return;
    this.#idleActs = 0;
    this.#options.log.error({ loop: this.#options.loop.name }, 'loop asks to act and decides nothing');
    this.#rest(RESTART_BACKOFF.initialMs);
  }

  #sleep(ms: number | undefined): void {
    this.#alarm?.();
    this.#alarm = undefined;
    if (ms === undefined || !this.#isRunning) return;
    this.#alarm = this.#options.clock.after(Math.min(Math.max(0, ms), LONGEST_SLEEP_MS), () => this.#wake());
  }

  #isResting(): boolean {
    return this.#options.clock.now() < this.#restUntil;
  }

  #rest(ms: number): void {
    this.#isMarked = true;
    this.#restUntil = this.#options.clock.now() + ms;
  }

  /** A loop keeps a bug to its object by itself; one that throws all the same lost its state, and is begun anew after a rest. */
  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      const facts = error instanceof AssertionFailed ? error.params : {};
      const { loop, log } = this.#options;
      const restMs = this.#backoff.next();
      log.error({ ...facts, loop: loop.name, error: messageOf(error), restMs }, 'loop failed');
      this.#needsStart = true;
      this.#rest(restMs);
    }
  }

  #noteQuarantined(report: Quarantined): void {
    const { loop, key, error, until } = report;
    const facts = error instanceof AssertionFailed ? error.params : {};
    this.#options.log.error({ ...facts, loop, key, until, error: messageOf(error) }, 'object quarantined');
    this.#options.onQuarantined?.(report);
  }
}

function inOneStep<Result>(work: () => Result): Iterator<undefined, Result> {
  return { next: () => ({ done: true, value: work() }) };
}

const nothing: Transaction = { preconditions: [], changes: [] };

function isUnknown(result: PromiseSettledResult<Outcome>): boolean {
  return (
    result.status === 'rejected' && result.reason instanceof RucheError && result.reason.code === 'outcome-unknown'
  );
}

/** Whether the transaction itself is at fault, not the log or the moment. */
function isForGood(reason: unknown): boolean {
  return (
    reason instanceof RucheError && (reason.code === 'transaction-too-large' || reason.code === 'entry-inapplicable')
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
