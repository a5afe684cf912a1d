import type { Instant } from '../base/index.ts';

/** Maximum number of tracked keys, at about 100 bytes each. Beyond it, the least recently used key is evicted. */
const MAX_KEYS = 10_000;

export interface Rate {
  /** Number of operations allowed in a burst. */
  readonly burst: number;
  /** After the burst, one operation is allowed per this many milliseconds. */
  readonly intervalMs: number;
}

/** A token bucket rate limiter with one bucket per key, such as a node ID or an address. */
export class RateLimit {
  readonly #rate: Rate;
  /** The time at which each key's bucket is full again, ordered by last use. */
  readonly #refilledAt = new Map<string, Instant>();

  constructor(rate: Rate) {
    this.#rate = rate;
  }

  /** Consumes a token and returns 0. If none is available, returns the time to wait in milliseconds. */
  take(key: string, now: Instant): number {
    const { burst, intervalMs } = this.#rate;
    const refilledAt = Math.max(now, this.#refilledAt.get(key) ?? now) + intervalMs;
    const waitMs = refilledAt - burst * intervalMs - now;
    if (waitMs > 0) return waitMs;
    this.#refilledAt.delete(key);
    this.#refilledAt.set(key, refilledAt);
    const [oldest] = this.#refilledAt.keys();
    if (this.#refilledAt.size > MAX_KEYS && oldest !== undefined) this.#refilledAt.delete(oldest);
    return 0;
  }

  /** Returns a token that `take` has consumed. */
  refund(key: string): void {
    const refilledAt = this.#refilledAt.get(key);
    if (refilledAt !== undefined) this.#refilledAt.set(key, refilledAt - this.#rate.intervalMs);
  }
}
