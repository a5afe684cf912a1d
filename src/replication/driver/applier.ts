import type { Entry } from '../../raft/index.ts';
import type { StateMachine } from '../replicated-log.ts';
import type { NextTurn } from '../runtime.ts';

/** Bytes of entries to apply before yielding to the event loop. This takes about 10 ms. */
const BATCH_BYTES = 250_000;

export interface ApplierOptions {
  readonly machine: StateMachine;
  readonly nextTurn: NextTurn;
  /** Whether a proposer awaits this entry. The applier then yields, so that the outcome is read before eviction. */
  readonly isAwaited: (entry: Entry) => boolean;
  readonly onApplied: (entries: readonly Entry[]) => void;
  readonly onFailed: (error: unknown) => void;
}

/** Applies committed entries to the state machine in order, in small batches. */
export class Applier {
  readonly #options: ApplierOptions;
  #queue: Entry[] = [];
  #draining: Promise<void> | undefined;
  #isClosed = false;
  /** The last applied index. */
  index: number;

  constructor(options: ApplierOptions, index: number) {
    this.#options = options;
    this.index = index;
  }

  /** Queues entries. If the applier is idle, the first batch is applied synchronously. */
  enqueue(entries: readonly Entry[]): void {
    for (const entry of entries) this.#queue.push(entry);
    if (this.#queue.length === 0 || this.#draining !== undefined) return;
    if (this.#options.machine.backpressure?.() !== undefined || this.#applyBatch()) this.#draining = this.#drain();
  }

  /** Resolves when the queue is empty. */
  async settled(): Promise<void> {
    await this.#draining;
  }

  /** Records that a snapshot replaced the state. */
  restored(index: number): void {
    this.index = index;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#draining;
  }

  async #drain(): Promise<void> {
    const { machine, nextTurn } = this.#options;
    do {
      await nextTurn();
      await machine.backpressure?.();
    } while (this.#applyBatch());
    this.#draining = undefined;
  }

  /** Applies one batch. Returns whether entries remain. */
  #applyBatch(): boolean {
    const { machine, onApplied, onFailed } = this.#options;
    if (this.#isClosed) return false;
    const batch = this.#queue.splice(0, this.#batchLength());
    const last = batch.at(-1);
    if (last === undefined) return false;
    try {
      const commands = batch.filter(({ kind }) => kind === 'command');
      if (commands.length > 0) machine.apply(commands);
      this.index = last.index;
      onApplied(batch);
    } catch (error) {
      this.#isClosed = true;
      onFailed(error);
      return false;
    }
    return this.#queue.length > 0;
  }

  #batchLength(): number {
    let bytes = 0;
    for (const [at, entry] of this.#queue.entries()) {
      bytes += entry.bytes.length;
      if (bytes >= BATCH_BYTES || this.#options.isAwaited(entry)) return at + 1;
    }
    return this.#queue.length;
  }
}
