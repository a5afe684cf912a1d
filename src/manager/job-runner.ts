import {
  Backoff,
  backoffDelay,
  type Cancel,
  type Clock,
  type Instant,
  messageOf,
  type Random,
  Semaphore,
  sleep,
  withTimeout,
} from '../base/index.ts';
import type { JobOutcome, LeaderJob } from '../control/index.ts';
import { equalCanonical } from '../model/index.ts';
import type { ManagerLog, NextTurn } from '../replication/index.ts';
import type { Commit, View } from '../store/index.ts';
import { isPermanentRejection, type Proposer } from './proposer.ts';

/** The delay before a rejected proposal or read barrier is retried, in milliseconds. */
const RETRY_DELAY_MS = 1_000;

/**
 * The delay before an outcome is proposed again after a conflict. It starts short, because a busy object such as a deploying
 * stack causes many conflicts, and a stopped service may be waiting for the outcome.
 */
const CONFLICT_BACKOFF = { initialMs: 10, maxMs: RETRY_DELAY_MS };

/** The delay before a pure method of the job is called again after it threw, in milliseconds. That indicates a bug. */
const BUG_DELAY_MS = 30_000;

/** The maximum sleep before a due time is checked again. Store time can run faster than the clock while it slews. */
const MAX_SLEEP_MS = 60_000;

/** The number of keys that are examined in one turn of the event loop. */
const KEYS_PER_TURN = 200;

export interface JobRunnerOptions {
  readonly job: LeaderJob;
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submit'>;
  /** Resolves when `view` includes everything that earlier leaders committed. */
  readonly caughtUp: () => Promise<unknown>;
  readonly clock: Clock;
  readonly random: Random;
  readonly storeNow: () => Instant;
  readonly nextTurn: NextTurn;
  readonly log: ManagerLog;
}

/** What the leader remembers about a key for as long as its input stays the same. */
interface KeyState {
  readonly input: unknown;
  /** Aborts when the input changes or the runner stops. */
  readonly canceled: AbortController;
  /** Whether an attempt is waiting for a permit, doing I/O or storing its outcome. */
  isBusy: boolean;
  failures: number;
  lastSuccessAt: Instant | undefined;
  /** The store time at which the delay after the last attempt ends. */
  notBefore: Instant;
}

/**
 * Runs one `LeaderJob` during one term of leadership. It keeps nothing across terms, so each term gets a new runner.
 *
 * A key has at most one attempt at a time, apart from canceled ones, whose outcomes are discarded. Outcomes are proposed
 * as control writes, which only a leader can commit.
 */
export class JobRunner {
  readonly #options: JobRunnerOptions;
  readonly #permits: Semaphore;
  readonly #stopped = new AbortController();
  readonly #states = new Map<string, KeyState>();
  readonly #timers = new Map<string, Cancel>();
  readonly #marked = new Set<string>();
  /** Whether all keys must be listed again. While this is set, commits are ignored. */
  #needsScan = true;
  #isReconciling = false;

  constructor(options: JobRunnerOptions) {
    this.#options = options;
    this.#permits = new Semaphore(options.job.concurrency);
  }

  start(): void {
    void this.#scan(0);
  }

  /** Cancels all attempts, without waiting for their I/O to end. */
  stop(): void {
    this.#stopped.abort();
    this.#marked.clear();
    for (const cancel of this.#timers.values()) cancel();
    for (const { canceled } of this.#states.values()) canceled.abort();
  }

  /** Must be called for every commit, in the event loop turn that applied it. */
  onCommit(commit: Commit): void {
    if (this.#needsScan) return;
    try {
      for (const key of this.#options.job.changedKeys(commit, this.#options.view)) this.#mark(key);
    } catch (error) {
      this.#logBug(error);
      this.#needsScan = true;
      void this.#scan(BUG_DELAY_MS);
    }
  }

  /** Marks all keys. I/O cannot be undone, so this first waits for the results that the previous leader stored. */
  async #scan(initialDelayMs: number): Promise<void> {
    const { job, view, clock, caughtUp, log } = this.#options;
    const { signal } = this.#stopped;
    if (initialDelayMs > 0) await sleep(clock, initialDelayMs, signal);
    while (!signal.aborted) {
      const [barrier] = await Promise.allSettled([caughtUp()]);
      if (signal.aborted) return;
      if (barrier.status === 'rejected') {
        log.warn({ job: job.name, error: messageOf(barrier.reason) }, 'leader job is waiting for the Raft log');
        await sleep(clock, RETRY_DELAY_MS, signal);
        continue;
      }
      try {
        for (const key of [...this.#states.keys(), ...job.keys(view)]) this.#mark(key);
        this.#needsScan = false;
        return;
      } catch (error) {
        this.#logBug(error);
        await sleep(clock, BUG_DELAY_MS, signal);
      }
    }
  }

  #mark(key: string): void {
    if (this.#stopped.signal.aborted) return;
    this.#marked.add(key);
    if (!this.#isReconciling) void this.#reconcileMarked();
  }

  async #reconcileMarked(): Promise<void> {
    this.#isReconciling = true;
    while (this.#marked.size > 0) {
      // Yield first, because the store may be in the middle of applying an entry.
      await this.#options.nextTurn();
      let examined = 0;
      for (const key of this.#marked) {
        this.#marked.delete(key);
        try {
          this.#reconcile(key);
        } catch (error) {
          this.#logBug(error, key);
          this.#markAfter(key, BUG_DELAY_MS);
        }
        if (++examined === KEYS_PER_TURN) break;
      }
    }
    this.#isReconciling = false;
  }

  /** Starts an attempt if the key is due, and otherwise sets its timer. */
  #reconcile(key: string): void {
    const { job, view, storeNow } = this.#options;
    this.#timers.get(key)?.();
    this.#timers.delete(key);
    const state = this.#currentState(key);
    if (state === undefined || state.isBusy) return;
    const dueAt = job.dueAt(view, key, state.lastSuccessAt);
    if (dueAt === undefined) return;
    const delayMs = Math.max(dueAt, state.notBefore) - storeNow();
    if (delayMs > 0) this.#markAfter(key, Math.min(delayMs, MAX_SLEEP_MS));
    else void this.#attempt(key, state);
  }

  #markAfter(key: string, delayMs: number): void {
    this.#timers.set(
      key,
      this.#options.clock.after(delayMs, () => this.#mark(key)),
    );
  }

  /** Returns the state for the key's current input, if it has one. Cancels the work for any other input. */
  #currentState(key: string): KeyState | undefined {
    const input = this.#options.job.input(this.#options.view, key);
    const known = this.#states.get(key);
    if (known !== undefined && equalCanonical(known.input, input)) return known;
    known?.canceled.abort();
    this.#states.delete(key);
    if (input === undefined) return undefined;
    const state: KeyState = {
      input,
      canceled: new AbortController(),
      isBusy: false,
      failures: 0,
      lastSuccessAt: undefined,
      notBefore: Number.NEGATIVE_INFINITY,
    };
    this.#states.set(key, state);
    return state;
  }

  /** Does the I/O and stores its outcome. A result that cannot be stored counts as a failure. Never rejects. */
  async #attempt(key: string, state: KeyState): Promise<void> {
    const { job, clock, storeNow, log } = this.#options;
    const { signal } = state.canceled;
    const deadline = { timeoutMs: job.timeoutMs, what: `${job.name} for ${key}`, signal };
    const perform = () => withTimeout(clock, deadline, (inner) => job.perform(state.input, inner));
    state.isBusy = true;
    try {
      const result = await this.#permits.run(perform, signal);
      await this.#record(key, state, { kind: 'succeeded', result });
      state.failures = 0;
      state.lastSuccessAt = storeNow();
      state.notBefore = storeNow() + job.backoff.initialMs;
    } catch (error) {
      if (signal.aborted) return;
      const backoffMs = backoffDelay(job.backoff, state.failures);
      state.failures += 1;
      state.notBefore = storeNow() + backoffMs;
      log.warn({ job: job.name, key, error: messageOf(error), backoffMs }, 'leader job failed');
      const outcome = { kind: 'failed', error, failures: state.failures } as const;
      await this.#record(key, state, outcome).catch((bug: unknown) => this.#logBug(bug, key));
    }
    state.isBusy = false;
    this.#mark(key);
  }

  /**
   * Proposes the outcome until it is stored or obsolete, so that a conflict or a full queue does not repeat the I/O.
   *
   * @throws If the job throws, or if its transaction can never be committed.
   */
  async #record(key: string, state: KeyState, outcome: JobOutcome<unknown>): Promise<void> {
    const { job, view, proposer, clock, random, storeNow, log } = this.#options;
    const { signal } = state.canceled;
    const conflicts = new Backoff(CONFLICT_BACKOFF);
    // The input is read again, because the key may be marked but not yet reconciled.
    while (!signal.aborted && this.#currentState(key) === state) {
      const transaction = job.record(view, key, outcome, { now: storeNow(), random });
      if (transaction === undefined) return;
      try {
        if ((await proposer.submit(transaction, 'control')).applied) return;
        await sleep(clock, conflicts.next(), signal);
      } catch (error) {
        if (signal.aborted) return;
        if (isPermanentRejection(error)) throw error;
        log.warn({ job: job.name, key, error: messageOf(error) }, 'failed to commit the outcome of a leader job');
        await sleep(clock, RETRY_DELAY_MS, signal);
      }
    }
  }

  #logBug(error: unknown, key?: string): void {
    const { job, log } = this.#options;
    log.error({ job: job.name, key, error: messageOf(error) }, 'leader job threw an unexpected error');
  }
}
