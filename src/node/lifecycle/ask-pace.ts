import type { Instant } from '../../base/index.ts';

/** After the first question, ms. It may have got no answer, and meanwhile former managers go on as a swarm of their own. */
const FIRST_REST_MS = 2_000;
/** After many, ms: each costs the node's agent a session. */
const LONGEST_REST_MS = 30_000;

/** When a node asks a manager that takes it for none: at once, and ever more rarely as long as that goes on. */
export class AskPace {
  #nextAt: Instant = Number.NEGATIVE_INFINITY;
  #restMs = FIRST_REST_MS;

  /** Whether to ask now; counts it as done if so. */
  take(now: Instant): boolean {
    if (now < this.#nextAt) return false;
    const isAnew = now > this.#nextAt + LONGEST_REST_MS;
    this.#restMs = isAnew ? FIRST_REST_MS : Math.min(2 * this.#restMs, LONGEST_REST_MS);
    this.#nextAt = now + this.#restMs;
    return true;
  }
}
