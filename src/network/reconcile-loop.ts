import type { Cancel, Clock } from '../base/index.ts';

/** Minimum time between two passes. Changes that arrive in between are applied together. */
const BATCH_INTERVAL_MS = 50;

/** Delay after a failed pass. */
const RETRY_MS = 1_000;

export interface ReconcileLoopOptions {
  readonly clock: Clock;
  /** Runs one pass and resolves with whether it succeeded. Must not reject. */
  readonly reconcile: () => Promise<boolean>;
  /** Called when the time set by `scheduleResync` has come. */
  readonly onResync: () => void;
}

/** Decides when the kernel is reconciled: one pass at a time, batched, and retried until it succeeds. */
export class ReconcileLoop {
  readonly #options: ReconcileLoopOptions;
  /** Counts updates of the desired state. */
  #generation = 0;
  #appliedGeneration = 0;
  #waiters: ReadonlyArray<{ readonly generation: number; readonly resolve: () => void }> = [];
  #isDirty = false;
  #isRunning = false;
  #isClosed = false;
  #cancelRequeue: Cancel = () => undefined;
  #resync: { readonly dueAt: number; readonly cancel: Cancel } | undefined;

  constructor(options: ReconcileLoopOptions) {
    this.#options = options;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Records an update of the desired state and triggers a pass. */
  update(): void {
    this.#generation += 1;
    this.trigger();
  }

  /**
   * Schedules a pass, and reopens a closed loop. Does nothing before the first `update`, so that tasks keep the networks that an
   * earlier daemon set up.
   */
  trigger(): void {
    if (this.#generation === 0) return;
    this.#isDirty = true;
    this.#isClosed = false;
    if (this.#isRunning) return;
    this.#isRunning = true;
    // The microtask lets one pass cover everything in the current message from the manager.
    void Promise.resolve().then(() => this.#run());
  }

  /** Resolves when a successful pass has covered every earlier `update`. */
  applied(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#appliedGeneration === this.#generation) resolve();
      else this.#waiters = [...this.#waiters, { generation: this.#generation, resolve }];
    });
  }

  /** Triggers a pass after a delay. Replaces an earlier request. */
  requeueAfter(delayMs: number): void {
    this.#cancelRequeue();
    this.#cancelRequeue = this.#options.clock.after(delayMs, () => this.trigger());
  }

  cancelRequeue(): void {
    this.#cancelRequeue();
  }

  /** Schedules `onResync`. An earlier schedule is never postponed, so frequent changes cannot starve the resync. */
  scheduleResync(delayMs: number): void {
    const { clock, onResync } = this.#options;
    const dueAt = clock.now() + delayMs;
    if (this.#resync !== undefined && dueAt >= this.#resync.dueAt) return;
    this.cancelResync();
    const cancel = clock.after(delayMs, () => {
      this.#resync = undefined;
      onResync();
    });
    this.#resync = { dueAt, cancel };
  }

  cancelResync(): void {
    this.#resync?.cancel();
    this.#resync = undefined;
  }

  /** Starts no further pass until the next `trigger`. A running pass completes. */
  close(): void {
    this.cancelResync();
    this.#cancelRequeue();
    this.#isClosed = true;
  }

  async #run(): Promise<void> {
    const { clock, reconcile } = this.#options;
    this.#isDirty = false;
    const generation = this.#generation;
    const succeeded = await reconcile();
    if (succeeded) this.#markApplied(generation);
    else this.#isDirty = true;
    clock.after(succeeded ? BATCH_INTERVAL_MS : RETRY_MS, () => {
      if (this.#isDirty && !this.#isClosed) void this.#run();
      else this.#isRunning = false;
    });
  }

  #markApplied(generation: number): void {
    this.#appliedGeneration = generation;
    const waiters = this.#waiters;
    this.#waiters = waiters.filter((waiter) => waiter.generation > generation);
    for (const waiter of waiters) if (waiter.generation <= generation) waiter.resolve();
  }
}
