import type { Cancel } from '../base/index.ts';
import type { Commit } from './change.ts';

/**
 * The maximum number of changes buffered for one watcher, which retain about 50 MB. A watcher that falls further behind
 * must list again.
 */
const MAX_WATCH_BACKLOG = 50_000;

/** The commits since the watcher's last read, in log order. */
export type WatchBatch =
  | { readonly kind: 'commits'; readonly commits: readonly Commit[] }
  /** Commits were dropped. The watcher must list again and skip the commits that the new list already includes. */
  | { readonly kind: 'overflow' };

export interface WatchOptions {
  /** Closes the watch. A pending `next` resolves with `undefined`. */
  readonly signal?: AbortSignal;
  /** The maximum number of buffered changes. Defaults to `MAX_WATCH_BACKLOG`. */
  readonly backlog?: number;
}

/**
 * Buffers commits for an asynchronous reader. It starts when it is created, so listing and creating a watch without an
 * `await` in between misses no change.
 */
export class Watch implements AsyncIterable<WatchBatch> {
  readonly #backlog: number;
  #commits: Commit[] = [];
  #waitingChanges = 0;
  #hasOverflowed = false;
  #isClosed = false;
  #wake: (() => void) | undefined;
  #unsubscribe: Cancel | undefined;

  constructor(options: WatchOptions, subscribe: (watch: Watch) => Cancel) {
    this.#backlog = options.backlog ?? MAX_WATCH_BACKLOG;
    if (options.signal?.aborted === true) {
      this.#isClosed = true;
      return;
    }
    const unsubscribe = subscribe(this);
    const onAbort = () => this.close();
    options.signal?.addEventListener('abort', onAbort, { once: true });
    this.#unsubscribe = () => {
      unsubscribe();
      options.signal?.removeEventListener('abort', onAbort);
    };
  }

  /** Called by the store after it applies a commit. */
  push(commit: Commit): void {
    if (this.#isClosed || this.#hasOverflowed) return;
    this.#waitingChanges += Math.max(1, commit.changes.length);
    if (this.#waitingChanges > this.#backlog) {
      this.#commits = [];
      this.#hasOverflowed = true;
    } else {
      this.#commits.push(commit);
    }
    this.#wake?.();
  }

  /** Called by the store when a snapshot replaces its state, because no commits describe that change. */
  reset(): void {
    if (this.#isClosed) return;
    this.#commits = [];
    this.#hasOverflowed = true;
    this.#wake?.();
  }

  /** Waits for the next batch. Returns `undefined` once the watch is closed. Calls must not overlap. */
  async next(): Promise<WatchBatch | undefined> {
    while (!this.#isClosed && this.#commits.length === 0 && !this.#hasOverflowed) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = undefined;
    }
    if (this.#isClosed) return undefined;
    return this.#takeBatch();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#commits = [];
    this.#unsubscribe?.();
    this.#wake?.();
  }

  async *[Symbol.asyncIterator](): AsyncIterator<WatchBatch> {
    try {
      for (let batch = await this.next(); batch !== undefined; batch = await this.next()) yield batch;
    } finally {
      this.close();
    }
  }

  #takeBatch(): WatchBatch {
    const commits = this.#commits;
    const hasOverflowed = this.#hasOverflowed;
    this.#commits = [];
    this.#waitingChanges = 0;
    this.#hasOverflowed = false;
    return hasOverflowed ? { kind: 'overflow' } : { kind: 'commits', commits };
  }
}
