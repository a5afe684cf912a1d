import { nodeError } from '../errors.ts';

/** An operation that changes the node's membership. `start` is a retry after a failed startup. */
export type Operation = 'init' | 'join' | 'leave' | 'unlock' | 'force-new-cluster' | 'start';

/** Allows one membership operation at a time. A concurrent operation is rejected, not queued. */
export class OperationLock {
  #current: Operation | undefined;
  #settled: Promise<unknown> = Promise.resolve();

  /** The operation in progress, if any. */
  get current(): Operation | undefined {
    return this.#current;
  }

  /** Resolves when the operation in progress has succeeded or failed. */
  get settled(): Promise<unknown> {
    return this.#settled;
  }

  /** Takes the lock synchronously and runs `work`. Rejects with `membership-changing` if another operation holds the lock. */
  async run<T>(operation: Operation, work: () => Promise<T>): Promise<T> {
    if (this.#current !== undefined) throw nodeError('membership-changing', { operation: this.#current });
    this.#current = operation;
    const result = work().finally(() => {
      this.#current = undefined;
    });
    // The caller of `run` receives the error.
    this.#settled = result.catch(() => undefined);
    return await result;
  }
}
