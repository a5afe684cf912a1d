/**
 * Cancels many concurrent operations together, giving each its own `AbortSignal`. A shared signal is too slow for
 * thousands of operations, because adding a listener scans all existing listeners. In the `agent` benchmark, 10,000
 * network releases on one signal blocked the event loop for 7 s.
 */
export class AbortGroup {
  readonly #inFlight = new Set<AbortController>();
  #stopped: { readonly reason: Error } | undefined;

  get isStopped(): boolean {
    return this.#stopped !== undefined;
  }

  /** Runs `work` with a signal that aborts when the group stops, or is already aborted if the group has stopped. */
  async run<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const controller = new AbortController();
    if (this.#stopped !== undefined) controller.abort(this.#stopped.reason);
    this.#inFlight.add(controller);
    try {
      return await work(controller.signal);
    } finally {
      this.#inFlight.delete(controller);
    }
  }

  stop(reason: Error): void {
    if (this.#stopped !== undefined) return;
    this.#stopped = { reason };
    for (const controller of this.#inFlight) controller.abort(reason);
  }
}
