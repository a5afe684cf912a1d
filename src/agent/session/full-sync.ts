import type { Cancel, Clock } from '../../base/index.ts';
import type { Assignments } from '../../rpc/index.ts';

/** A complete set that has not arrived, or that has stalled, is requested again after this time. */
const RETRY_TIMEOUT_MS = 10_000;

/**
 * Tracks the complete assignment sets of one session. It decides which chunks are new and when to request another set.
 *
 * Duplicate chunks are ignored and each set causes at most one request, so duplicated messages cost only bandwidth.
 */
export class FullSyncTracker {
  readonly #clock: Clock;
  readonly #send: (request: number) => void;
  /** The newest set seen so far, its next expected chunk, and whether its remaining chunks are ignored. */
  #set = 0;
  #nextChunk = 1;
  #isSetClosed = true;
  #requests = 0;
  /** The value of `#set` when the outstanding request was sent. */
  #requestedAtSet: number | undefined;
  #cancelTimer: Cancel | undefined;

  /** @param send Requests a complete set from the manager. `request` numbers the session's requests, starting at 1. */
  constructor(clock: Clock, send: (request: number) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  /**
   * Returns whether a chunk of a complete set should be applied. Duplicates and chunks of older sets are skipped. If an
   * earlier chunk is missing, this also requests a new set.
   */
  isNext({ set, chunk }: Assignments): boolean {
    if (set === undefined) return true;
    const number = chunk?.number ?? 1;
    if (set < this.#set) return false;
    if (set > this.#set) {
      this.#set = set;
      this.#nextChunk = 1;
      this.#isSetClosed = false;
    }
    if (this.#isSetClosed || number < this.#nextChunk) return false;
    if (number > this.#nextChunk) {
      this.#isSetClosed = true;
      this.requestSync();
      return false;
    }
    this.#nextChunk += 1;
    return true;
  }

  /** Records that a chunk was applied and that more will follow. */
  onChunkApplied(): void {
    this.#scheduleRetry();
  }

  /** Records that the last chunk of a set was applied, which ends any outstanding request. */
  onSetApplied(): void {
    this.#isSetClosed = true;
    this.#requestedAtSet = undefined;
    this.cancelRetry();
  }

  /** Requests a complete set, unless a request is outstanding and none of its response has arrived. */
  requestSync(): void {
    if (this.#requestedAtSet === undefined || this.#requestedAtSet < this.#set) this.#sendRequest();
  }

  cancelRetry(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #sendRequest(): void {
    this.#requestedAtSet = this.#set;
    this.#requests += 1;
    this.#scheduleRetry();
    this.#send(this.#requests);
  }

  #scheduleRetry(): void {
    this.cancelRetry();
    this.#cancelTimer = this.#clock.after(RETRY_TIMEOUT_MS, () => this.#sendRequest());
  }
}
