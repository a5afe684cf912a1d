import type { Cancel, Clock } from '../../base/index.ts';

/** How long followers may not know that what they hold is committed, ms. Short beside all that they do with it. */
const HOLD_MS = 5;

/**
 * When followers hear of what is committed. Under load the next entries tell them: a message of its own would cost each of them a turn and the
 * leader a write for every entry (bench `raft`). Where no more entries come they are told after a moment, and at once where one of them waits.
 */
export class CommitNews {
  readonly #clock: Clock;
  readonly #flush: () => void;
  #awaited = 0;
  #isDue = false;
  #cancel: Cancel | undefined;

  /** `flush` asks for the next effects. */
  constructor(clock: Clock, flush: () => void) {
    this.#clock = clock;
    this.#flush = flush;
  }

  /** A follower waits for the entry at this index. */
  await(index: number): void {
    this.#awaited = index;
  }

  /** Whether the next effects are to hold it back; `applied` is the last entry that was applied here. */
  mayWait(applied: number): boolean {
    return !this.#isDue && this.#awaited <= applied;
  }

  /** Whether these effects did. */
  note(isHeld: boolean): void {
    this.#isDue = false;
    if (!isHeld) this.stop();
    else
      this.#cancel ??= this.#clock.after(HOLD_MS, () => {
        this.#cancel = undefined;
        this.#isDue = true;
        this.#flush();
      });
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
