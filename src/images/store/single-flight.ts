import { type KeyedLock, noopLock } from './keyed-lock.ts';

/** An in-flight operation and its waiters. */
interface Flight<T, P> {
  readonly result: Promise<T>;
  readonly stop: AbortController;
  readonly listeners: Set<(progress: P) => void>;
  waiterCount: number;
  lastProgress: { readonly value: P } | undefined;
}

export interface WaitOptions<P> {
  readonly signal: AbortSignal;
  readonly onProgress: (progress: P) => void;
}

/**
 * Deduplicates concurrent work for the same key, like Go's singleflight.
 *
 * Every waiter receives progress updates, and the work is canceled when the last waiter aborts. Results are not cached,
 * so a later call runs the work again and finds whatever the earlier run stored. The same applies to other processes,
 * which first wait for the key's lock.
 */
export class SingleFlight<T, P> {
  readonly #running = new Map<string, Flight<T, P>>();
  readonly #locks: KeyedLock;

  constructor(locks: KeyedLock = noopLock) {
    this.#locks = locks;
  }

  async run(
    key: string,
    options: WaitOptions<P>,
    work: (signal: AbortSignal, report: (progress: P) => void) => Promise<T>,
  ): Promise<T> {
    options.signal.throwIfAborted();
    const flight = this.#join(key, work);
    flight.waiterCount += 1;
    flight.listeners.add(options.onProgress);
    if (flight.lastProgress !== undefined) options.onProgress(flight.lastProgress.value);
    const { promise: abandoned, reject } = Promise.withResolvers<never>();
    const onAbort = () => reject(options.signal.reason);
    options.signal.addEventListener('abort', onAbort, { once: true });
    try {
      return await Promise.race([flight.result, abandoned]);
    } finally {
      options.signal.removeEventListener('abort', onAbort);
      flight.listeners.delete(options.onProgress);
      flight.waiterCount -= 1;
      await this.#cancelIfAbandoned(key, flight, options.signal);
    }
  }

  #join(key: string, work: (signal: AbortSignal, report: (progress: P) => void) => Promise<T>): Flight<T, P> {
    const running = this.#running.get(key);
    if (running !== undefined && !running.stop.signal.aborted) return running;
    const stop = new AbortController();
    const listeners = new Set<(progress: P) => void>();
    const report = (progress: P) => {
      flight.lastProgress = { value: progress };
      for (const listener of listeners) listener(progress);
    };
    // Wait for a canceled predecessor to finish, so that two runs never write to the same location.
    const predecessor = running?.result.catch(() => undefined) ?? Promise.resolve(undefined);
    const result = predecessor.then(() => this.#locks.withLock(key, stop.signal, () => work(stop.signal, report)));
    const flight: Flight<T, P> = { result, stop, listeners, waiterCount: 0, lastProgress: undefined };
    this.#running.set(key, flight);
    const forget = () => {
      if (this.#running.get(key) === flight) this.#running.delete(key);
    };
    result.then(forget, forget);
    return flight;
  }

  /** Cancels the work when its last waiter has aborted, and waits so that nothing continues in the background. */
  async #cancelIfAbandoned(key: string, flight: Flight<T, P>, signal: AbortSignal): Promise<void> {
    if (!signal.aborted || flight.waiterCount > 0 || this.#running.get(key) !== flight) return;
    flight.stop.abort(signal.reason);
    await flight.result.catch(() => undefined);
  }
}
