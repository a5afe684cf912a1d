import { backoffDelay, type Instant } from '../base/index.ts';
import { rateLimitKey } from '../model/index.ts';

/** Failures allowed before backoff starts. This covers scripts that use an outdated token on a few hosts at once. */
const FREE_FAILURES = 10;
/** The backoff for each failure beyond `FREE_FAILURES`. */
const FAILURE_BACKOFF = { initialMs: 1_000, maxMs: 60_000 };
/** A peer's failures are forgotten after this many milliseconds without another one. */
const FAILURE_TTL_MS = 10 * 60_000;
/** Maximum number of tracked peers, at about 100 bytes each. Beyond it, the peer with the oldest failure is evicted. */
const MAX_PEERS = 10_000;

interface Failures {
  readonly count: number;
  readonly last: Instant;
}

/**
 * Rate-limits failed join token and unlock key attempts by peer address.
 *
 * A 128-bit secret cannot be guessed, so the purpose is to bound the signatures, log lines and time that an
 * unauthenticated peer can cost. A client with the right token is delayed only if it shares an address with a failing
 * one.
 */
export class JoinLimiter {
  readonly #failures = new Map<string, Failures>();

  /** Returns how many milliseconds the peer must wait before its next attempt, or 0 if it may try now. */
  waitMs(address: string, now: Instant): number {
    const failures = this.#failures.get(rateLimitKey(address));
    if (failures === undefined || now - failures.last >= FAILURE_TTL_MS) return 0;
    const excess = failures.count - FREE_FAILURES;
    if (excess <= 0) return 0;
    const pause = backoffDelay(FAILURE_BACKOFF, excess - 1);
    return Math.max(0, failures.last + pause - now);
  }

  /** Records a failed attempt. */
  recordFailure(address: string, now: Instant): void {
    const peer = rateLimitKey(address);
    const before = this.#failures.get(peer);
    const count = before === undefined || now - before.last >= FAILURE_TTL_MS ? 0 : before.count;
    // Delete before setting, so that the map stays ordered by last failure.
    this.#failures.delete(peer);
    this.#failures.set(peer, { count: count + 1, last: now });
    if (this.#failures.size <= MAX_PEERS) return;
    const [oldest] = this.#failures.keys();
    if (oldest !== undefined) this.#failures.delete(oldest);
  }
}
