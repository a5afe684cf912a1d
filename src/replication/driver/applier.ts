import type { Entry } from '../../raft/index.ts';
import type { StateMachine } from '../replicated-log.ts';
import type { NextTurn } from '../runtime.ts';

/** Bytes of entries applied between two turns of the event loop: about 10 ms. */
const SLICE_BYTES = 250_000;

export interface ApplierOptions {
  readonly machine: StateMachine;
  readonly nextTurn: NextTurn;
  /** Whether somebody waits for this entry: then others are applied in a later turn, so that its outcome is read before it is forgotten. */
  readonly isAwaited: (entry: Entry) => boolean;
  readonly onApplied: (entries: readonly Entry[]) => void;
  readonly onFailed: (error: unknown) => void;
}

/** Hands committed entries to the state machine, in order and in small steps. */
export class Applier {
  readonly #options: ApplierOptions;
  #queue: Entry[] = [];
  #working: Promise<void> | undefined;
  #isClosed = false;
  /** Everything up to here is in the state machine. */
  index: number;

  constructor(options: ApplierOptions, index: number) {
    this.#options = options;
    this.index = index;
  }

  /** Applies at once what fits a step when nothing is before it. */
  take(entries: readonly Entry[]): void {
    for (const entry of entries) this.#queue.push(entry);
    if (this.#queue.length === 0 || this.#working !== undefined) return;
    if (this.#options.machine.room?.() !== undefined || this.#step()) this.#working = this.#goOn();
  }

  /** Resolves when nothing waits to be applied. */
  async settled(): Promise<void> {
    await this.#working;
  }

  /** A snapshot took the place of the state. */
  restored(index: number): void {
    this.index = index;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#working;
  }

  async #goOn(): Promise<void> {
    const { machine, nextTurn } = this.#options;
    do {
      await nextTurn();
      await machine.room?.();
    } while (this.#step());
    this.#working = undefined;
  }

  /** Applies a slice; true when more is left. */
  #step(): boolean {
    const { machine, onApplied, onFailed } = this.#options;
    if (this.#isClosed) return false;
    const slice = this.#queue.splice(0, this.#sliceLength());
    const last = slice.at(-1);
    if (last === undefined) return false;
    try {
      const commands = slice.filter(({ kind }) => kind === 'command');
      if (commands.length > 0) machine.apply(commands);
      this.index = last.index;
      onApplied(slice);
    } catch (error) {
      this.#isClosed = true;
      onFailed(error);
      return false;
    }
    return this.#queue.length > 0;
  }

  #sliceLength(): number {
    let bytes = 0;
    for (const [at, entry] of this.#queue.entries()) {
      bytes += entry.bytes.length;
      if (bytes >= SLICE_BYTES || this.#options.isAwaited(entry)) return at + 1;
    }
    return this.#queue.length;
  }
}
