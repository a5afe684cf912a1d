import type { ManagerPort } from '../../../src/api/index.ts';
import type { Cancel, Clock, Random } from '../../../src/base/index.ts';
import { createLoops } from '../../../src/control/index.ts';
import type { NodeId } from '../../../src/model/index.ts';
import { type Commit, type Outcome, Store, type Transaction, type View } from '../../../src/store/index.ts';
import { nodeStep } from './scripted-node.ts';

/**
 * A real Raft log has entries before the first object is created. The recording relies on this: no object has version
 * 1.
 */
const FIRST_INDEX = 10;

/** An in-memory manager that runs the real store and the real control loops with one scripted node. */
export class MemoryManager implements ManagerPort {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #self: NodeId;
  readonly #store: Store;
  readonly #loops = createLoops();
  readonly #listeners = new Set<(commit: Commit) => void>();
  #isStopped = false;
  #isStepScheduled = false;
  #cancelTimer: Cancel = () => undefined;

  constructor(clock: Clock, random: Random, self: NodeId, store = new Store()) {
    this.#store = store;
    this.#clock = clock;
    this.#random = random;
    this.#self = self;
  }

  view(): View {
    return this.#store;
  }

  async readBarrier(): Promise<void> {
    // The single member applies proposals synchronously, so the store already contains everything that was committed.
  }

  async update(build: (view: View, now: number) => Transaction): Promise<Outcome> {
    const [outcome] = this.#apply([build(this.view(), this.#clock.now())]);
    if (outcome === undefined) throw new Error('the store returned no outcome for the transaction');
    return outcome;
  }

  watch(listener: (commit: Commit) => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  leader(): NodeId {
    return this.#self;
  }

  async probeManagers(): Promise<readonly never[]> {
    return [];
  }

  /** This manager has no nodes to wait for. */
  waitForNetwork(): Promise<void> {
    return Promise.resolve();
  }

  storeNow(): number {
    return this.#clock.now();
  }

  /** Starts the control loops and the scripted node. */
  start(): void {
    for (const loop of this.#loops) loop.start(this.view());
    this.#scheduleStep();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
  }

  #apply(transactions: readonly Transaction[]): readonly Outcome[] {
    const entry = { version: 1 as const, epoch: 1, storeTime: this.#clock.now(), transactions };
    const { commit, outcomes } = this.#store.apply(Math.max(FIRST_INDEX, this.#store.index + 1), entry);
    for (const loop of this.#loops) loop.mark(commit);
    for (const listener of this.#listeners) listener(commit);
    this.#scheduleStep();
    return outcomes;
  }

  #scheduleStep(): void {
    if (this.#isStepScheduled || this.#isStopped) return;
    this.#isStepScheduled = true;
    setImmediate(() => {
      this.#isStepScheduled = false;
      if (!this.#isStopped) this.#step();
    });
  }

  #step(): void {
    const now = this.#clock.now();
    for (const loop of this.#loops) {
      const transactions = loop.reconcile(this.view(), { now, random: this.#random });
      if (transactions.length > 0) this.#apply(transactions);
    }
    const reported = nodeStep(this.view(), this.#self, now);
    if (reported !== undefined) this.#apply([reported]);
    this.#cancelTimer();
    const deadline = Math.min(...this.#loops.map((loop) => loop.nextDeadline() ?? Number.POSITIVE_INFINITY));
    if (Number.isFinite(deadline)) this.#cancelTimer = this.#clock.after(deadline - now, () => this.#scheduleStep());
  }
}
