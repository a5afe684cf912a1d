/** Tracks the clients that are reading a container's output, and their progress. Auto-removal waits for them. */
export class Readers {
  readonly #readers = new Set<object>();
  readonly #waiters = new Set<() => void>();
  #chunksRead = 0;

  get isEmpty(): boolean {
    return this.#readers.size === 0;
  }

  /** The total number of chunks that all clients have read. */
  get chunksRead(): number {
    return this.#chunksRead;
  }

  register(): { readonly recordRead: () => void; readonly close: () => void } {
    const reader = {};
    this.#readers.add(reader);
    return {
      recordRead: () => {
        this.#chunksRead++;
      },
      close: () => {
        this.#readers.delete(reader);
        if (this.isEmpty) for (const wake of [...this.#waiters]) wake();
      },
    };
  }

  /** Resolves when no readers remain. Rejects when `signal` aborts. */
  waitUntilEmpty(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.isEmpty) return resolve();
      if (signal.aborted) return reject(signal.reason);
      const settle = (finish: () => void): void => {
        this.#waiters.delete(onEmpty);
        signal.removeEventListener('abort', onAbort);
        finish();
      };
      const onEmpty = (): void => settle(resolve);
      const onAbort = (): void => settle(() => reject(signal.reason));
      this.#waiters.add(onEmpty);
      signal.addEventListener('abort', onAbort);
    });
  }
}
