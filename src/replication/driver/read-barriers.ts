import type { Cancel, Clock } from '../../base/index.ts';
import type { ReadyRead } from '../../raft/index.ts';
import { storeError } from '../../store/index.ts';

/** How long a read waits for a leader and a quorum to confirm it. This allows for several elections. */
const READ_TIMEOUT_MS = 10_000;

interface Barrier {
  readonly requestId: number;
  readonly failFast: boolean;
  /** The read index, which must be applied before the read proceeds. Undefined until the leader responds. */
  index: number | undefined;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
  readonly stopTimer: Cancel;
}

/** Tracks linearizable reads until this member has applied everything that was committed when they started. */
export class ReadBarriers {
  readonly #clock: Clock;
  #pending: Barrier[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  wait(requestId: number, failFast: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const stopTimer = this.#clock.after(READ_TIMEOUT_MS, () => {
        this.#pending = this.#pending.filter((other) => other !== barrier);
        reject(storeError('no-leader'));
      });
      const barrier: Barrier = { requestId, failFast, index: undefined, resolve, reject, stopTimer };
      this.#pending.push(barrier);
    });
  }

  ready(reads: readonly ReadyRead[], applied: number): void {
    if (reads.length === 0) return;
    for (const { requestId, index } of reads)
      for (const barrier of this.#pending) if (barrier.requestId === requestId) barrier.index = index;
    this.applied(applied);
  }

  applied(applied: number): void {
    if (this.#pending.length === 0) return;
    const isReady = ({ index }: Barrier) => index !== undefined && index <= applied;
    for (const { resolve, stopTimer } of this.#pending.filter(isReady)) {
      stopTimer();
      resolve();
    }
    this.#pending = this.#pending.filter((barrier) => !isReady(barrier));
  }

  /** Rejects the fail-fast reads because quorum is lost. */
  rejectFailFast(): void {
    if (this.#pending.length > 0) this.#reject(storeError('no-leader'), ({ failFast }) => failFast);
  }

  rejectAll(error: Error): void {
    this.#reject(error, () => true);
  }

  #reject(error: Error, matches: (barrier: Barrier) => boolean): void {
    const rejected = this.#pending.filter(matches);
    this.#pending = this.#pending.filter((barrier) => !matches(barrier));
    for (const { reject, stopTimer } of rejected) {
      stopTimer();
      reject(error);
    }
  }
}
