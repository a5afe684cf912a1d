import { Backoff, type Cancel, type Clock, RucheError } from '../../base/index.ts';

/** Reports whether an error, or any error in its cause chain, is due to a full disk. */
export function isDiskFull(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  if (error instanceof RucheError && error.code === 'log-disk-full') return true;
  if ('code' in error && (error.code === 'ENOSPC' || error.code === 'EDQUOT')) return true;
  return isDiskFull(error.cause);
}

/** Returns true if an error or one of its causes says that the file system is read-only or that the device has failed. */
function isDiskUnwritable(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  if ('code' in error && (error.code === 'EROFS' || error.code === 'EIO')) return true;
  return isDiskUnwritable(error.cause);
}

/** Describes the condition that a failed start is waiting for. Returns `undefined` if the failure needs an operator. */
export function retryCondition(error: unknown): string | undefined {
  if (isDiskFull(error)) return 'disk space is available';
  if (isDiskUnwritable(error)) return 'the disk is writable';
  // Another process is using the port, or the interface is not up yet.
  const isListenFailure = error instanceof RucheError && error.code === 'rpc-listen-failed';
  return isListenFailure ? 'the listen address is available' : undefined;
}

/** Schedules retries of a failed start with exponential backoff. */
export class StartRetry {
  readonly #clock: Clock;
  #cancel: Cancel | undefined;
  readonly #backoff = new Backoff({ initialMs: 1_000, maxMs: 30_000 });
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Schedules one retry. The callback must handle its own errors. */
  schedule(retry: () => void): void {
    this.stop();
    if (this.#isClosed) return;
    this.#cancel = this.#clock.after(this.#backoff.next(), () => {
      this.#cancel = undefined;
      retry();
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
