import type { BackoffPolicy, Instant, Random } from '../../base/index.ts';
import type { Commit, Transaction, View } from '../../store/index.ts';

export type JobOutcome<Result> =
  | { readonly kind: 'succeeded'; readonly result: Result }
  /** `failures` counts the consecutive failures with this input on this leader, starting at 1. */
  | { readonly kind: 'failed'; readonly error: unknown; readonly failures: number };

/**
 * Work on the leader that needs I/O, such as ordering a certificate. It is unrelated to the job mode of services.
 *
 * A job handles many keys, such as host names, independently. Only `perform` does I/O, through a function that the job
 * is given when it is created. The other methods are pure. See docs/checklists/new-leader-job.md.
 */
export interface LeaderJob<Input = unknown, Result = unknown> {
  readonly name: string;
  /** The deadline of one call of `perform`, in milliseconds. */
  readonly timeoutMs: number;
  /** The delay after a failure. `initialMs` is also the minimum delay after a success with the same input. */
  readonly backoff: BackoffPolicy;
  /** The maximum number of keys for which `perform` runs at the same time. */
  readonly concurrency: number;
  /** Returns all keys that may need work. It is called when this manager becomes the leader. */
  keys(view: View): Iterable<string>;
  /** Returns the keys whose `input` or `dueAt` a commit may have changed. It is called for every commit. */
  changedKeys(commit: Commit, view: View): Iterable<string>;
  /**
   * Returns what `perform` needs, as plain data, or undefined if the key needs no work. When the value changes, a running
   * attempt is canceled and the key's backoff starts over. It must therefore not include anything that `record` writes.
   */
  input(view: View, key: string): Input | undefined;
  /**
   * Returns the store time from which the next attempt may start, or undefined to wait for a change.
   *
   * @param lastSuccessAt The store time of this leader's last success with the current input. With it, a periodic check
   *   does not have to write to the store when it finds nothing new.
   */
  dueAt(view: View, key: string, lastSuccessAt: Instant | undefined): Instant | undefined;
  /** Does the I/O, and stops when `signal` aborts. It must be safe to repeat, because a result can be lost. */
  perform(input: Input, signal: AbortSignal): Promise<Result>;
  /**
   * Returns the transaction that stores an outcome, or undefined if there is nothing to store. It is called only while
   * the key still has the input of the attempt, and it is called again if the transaction was not applied, or may not
   * have been. Storing an outcome twice must therefore be harmless.
   */
  record(
    view: View,
    key: string,
    outcome: JobOutcome<Result>,
    context: { readonly now: Instant; readonly random: Random },
  ): Transaction | undefined;
}
