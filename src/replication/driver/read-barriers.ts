import type { Cancel, Clock } from '../../base/index.ts';
import type { ReadyRead } from '../../raft/index.ts';
import { storeError } from '../../store/index.ts';

/** How long a read waits for a leader and a majority that confirms it, ms: several elections. */
const READ_TIMEOUT_MS = 10_000;

interface Barrier {
  readonly ticket: number;
  readonly isUrgent: boolean;
  /** To be applied before the read goes on; unknown until the leader has told. */
  index: number | undefined;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
  readonly stopTimer: Cancel;
}

/** Reads that wait until this member has applied what was committed when they began. */
export class ReadBarriers {
  readonly #clock: Clock;
  #open: Barrier[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  wait(ticket: number, isUrgent: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const stopTimer = this.#clock.after(READ_TIMEOUT_MS, () => {
        this.#open = this.#open.filter((other) => other !== barrier);
        reject(storeError('no-leader'));
      });
      const barrier: Barrier = { ticket, isUrgent, index: undefined, resolve, reject, stopTimer };
      this.#open.push(barrier);
    });
  }

  ready(reads: readonly ReadyRead[], applied: number): void {
    if (reads.length === 0) return;
    for (const { ticket, index } of reads)
      for (const barrier of this.#open) if (barrier.ticket === ticket) barrier.index = index;
    this.applied(applied);
  }

  applied(applied: number): void {
    if (this.#open.length === 0) return;
    const isOver = ({ index }: Barrier) => index !== undefined && index <= applied;
    for (const { resolve, stopTimer } of this.#open.filter(isOver)) {
      stopTimer();
      resolve();
    }
    this.#open = this.#open.filter((barrier) => !isOver(barrier));
  }

  /** No leader is to be expected. */
  rejectUrgent(): void {
    if (this.#open.length > 0) this.#reject(storeError('no-leader'), ({ isUrgent }) => isUrgent);
  }

  rejectAll(error: Error): void {
    this.#reject(error, () => true);
  }

  #reject(error: Error, isMeant: (barrier: Barrier) => boolean): void {
    const rejected = this.#open.filter(isMeant);
    this.#open = this.#open.filter((barrier) => !isMeant(barrier));
    for (const { reject, stopTimer } of rejected) {
      stopTimer();
      reject(error);
    }
  }
}
