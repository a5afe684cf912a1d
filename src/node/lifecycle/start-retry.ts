import { Backoff, type Cancel, type Clock, RucheError } from '../../base/index.ts';

/** Whether a start failed for want of room, wherever in it: all else does not mend itself. */
export function isDiskFull(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  if (error instanceof RucheError && error.code === 'log-disk-full') return true;
  if ('code' in error && (error.code === 'ENOSPC' || error.code === 'EDQUOT')) return true;
  return isDiskFull(error.cause);
}

/** What a start that failed waits for; `undefined` where it is for a person to mend. */
export function awaited(error: unknown): string | undefined {
  if (isDiskFull(error)) return 'there is room';
  // Another program has the port, or the interface is not up yet.
  const isPlaceMissing = error instanceof RucheError && error.code === 'rpc-listen-failed';
  return isPlaceMissing ? 'it can listen there' : undefined;
}

/** Tries again what failed, with growing pauses, until it says that it needs no more tries. */
export class StartRetry {
  readonly #clock: Clock;
  #cancel: Cancel | undefined;
  readonly #backoff = new Backoff({ initialMs: 1_000, maxMs: 30_000 });
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `again` owns its errors. */
  schedule(again: () => void): void {
    this.stop();
    if (this.#isClosed) return;
    this.#cancel = this.#clock.after(this.#backoff.next(), () => {
      this.#cancel = undefined;
      again();
    });
  }

  /** Cancels the pending retry and ignores all later calls to `schedule`. */
  close(): void {
    this.#isClosed = true;
    this.stop();
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
