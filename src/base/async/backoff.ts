/** An exponential backoff. The delay starts at `initialMs` and doubles after every failure, up to `maxMs`. */
export interface BackoffPolicy {
  readonly initialMs: number;
  readonly maxMs: number;
}

/**
 * Returns the delay in milliseconds before a retry. Use it where the caller already counts its failures.
 *
 * @param attempt The number of earlier retries, so 0 returns `initialMs`.
 */
export function backoffDelay({ initialMs, maxMs }: BackoffPolicy, attempt: number): number {
  return Math.min(initialMs * 2 ** attempt, maxMs);
}

/**
 * An exponential backoff that counts consecutive failures. It sets no timers and adds no jitter.
 *
 * @example
 * const backoff = new Backoff({ initialMs: 100, maxMs: 8_000 });
 * while (!(await connect())) await sleep(clock, backoff.next());
 */
export class Backoff {
  readonly #policy: BackoffPolicy;
  #attempt = 0;

  constructor(policy: BackoffPolicy) {
    this.#policy = policy;
  }

  /** Records a failure and returns the delay in milliseconds before the next attempt. */
  next(): number {
    return backoffDelay(this.#policy, this.#attempt++);
  }

  /** Returns to the initial delay. Call it after a success. */
  reset(): void {
    this.#attempt = 0;
  }
}
