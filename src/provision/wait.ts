import { messageOf, poll } from '../base/index.ts';
import { systemClock } from '../os/index.ts';
import { provisionError } from './errors.ts';

const POLL_INTERVAL_MS = 500;
const DEFAULT_TIMEOUT_MS = 120_000;
/** The number of machines that are set up at the same time. They share the user's uplink. */
const MAX_PARALLEL = 8;

interface WaitOptions {
  readonly failure: string;
  readonly advice: string;
  readonly timeoutMs?: number;
  /** Receives a line whenever the obstacle changes. */
  readonly report?: (message: string) => void;
}

/**
 * Polls until `obstacle` returns `undefined` instead of a description. An error also counts as an obstacle, because
 * daemons restart and leaders change meanwhile.
 *
 * @throws {RucheError} `condition-not-reached`, with the last obstacle.
 */
export async function waitUntilClear(
  { failure, advice, timeoutMs = DEFAULT_TIMEOUT_MS, report }: WaitOptions,
  obstacle: () => Promise<string | undefined>,
): Promise<void> {
  let reason: string | undefined;
  await poll(systemClock(), { timeoutMs, intervalMs: POLL_INTERVAL_MS }, async () => {
    const previous = reason;
    reason = await obstacle().catch((error: Error) => messageOf(error.cause ?? error));
    if (reason !== undefined && reason !== previous) report?.(`waiting: ${reason}`);
    return reason === undefined;
  });
  if (reason !== undefined) throw provisionError('condition-not-reached', { failure, reason, advice });
}

/** Maps all items, even if some fail, and then throws one error that lists every failure. */
export async function mapAll<T, R>(
  items: readonly T[],
  action: (item: T) => Promise<R>,
  parallel = MAX_PARALLEL,
): Promise<R[]> {
  const results: R[] = [];
  const reasons: string[] = [];
  const queue = items.entries();
  const work = async () => {
    for (const [index, item] of queue) {
      try {
        results[index] = await action(item);
      } catch (error) {
        reasons.push(messageOf(error));
      }
    }
  };
  await Promise.all(Array.from({ length: parallel }, work));
  if (reasons.length > 0) throw provisionError('machines-failed', { reasons });
  return results;
}
