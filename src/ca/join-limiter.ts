import { backoffDelay, type Instant } from '../base/index.ts';
import { peerOf } from '../model/index.ts';

/** Wrong tokens that a peer may tell before it has to wait: scripts with a token of yesterday, started on a few machines at once. */
const FREE_FAILURES = 10;
/** The backoff for each failure beyond `FREE_FAILURES`. */
const FAILURE_BACKOFF = { initialMs: 1_000, maxMs: 60_000 };
/** After this long without a failure a peer begins anew, ms. */
const MEMORY_MS = 10 * 60_000;
/** Peers that are remembered, 100 bytes each; beyond it the one that failed longest ago is forgotten. */
const MAX_PEERS = 10_000;

interface Failures {
  readonly count: number;
  readonly last: Instant;
}

/**
 * Slows down those who try join tokens or unlock keys, each by its address. Nobody guesses 128 bits; this keeps what a stranger costs in
 * signatures, log lines and time small. Who knows the token is never slowed down, but by a neighbour behind the same address.
 */
export class GuessLimiter {
  readonly #failures = new Map<string, Failures>();

  /** How long this peer has to wait before it may try again, ms; 0 when it may try now. */
  waitMs(address: string, now: Instant): number {
    const failures = this.#failures.get(peerOf(address));
    if (failures === undefined || now - failures.last >= MEMORY_MS) return 0;
    const beyond = failures.count - FREE_FAILURES;
    if (beyond <= 0) return 0;
    const pause = backoffDelay(FAILURE_BACKOFF, beyond - 1);
    return Math.max(0, failures.last + pause - now);
  }

  /** Notes that a try was wrong. */
  noteFailure(address: string, now: Instant): void {
    const peer = peerOf(address);
    const before = this.#failures.get(peer);
    const count = before === undefined || now - before.last >= MEMORY_MS ? 0 : before.count;
    // Taken out first: the map is then in order of the last failure.
    this.#failures.delete(peer);
    this.#failures.set(peer, { count: count + 1, last: now });
    if (this.#failures.size <= MAX_PEERS) return;
    const [oldest] = this.#failures.keys();
    if (oldest !== undefined) this.#failures.delete(oldest);
  }
}
