import { Backoff, messageOf, RucheError, sleep } from '../../base/index.ts';
import { engineError } from '../errors.ts';
import type { EngineConnection } from './connection.ts';
import { systemTimers } from './connection-errors.ts';

/** Settings for the pings that distinguish a hung engine from a slow operation, such as a pull that takes hours. */
export interface LivenessOptions {
  /** The engine is first pinged if the response has not started after this many milliseconds. */
  readonly initialIntervalMs: number;
  /** The interval between pings doubles up to this limit, so that long operations cause few pings. */
  readonly maxIntervalMs: number;
  /** The timeout for a ping. A healthy engine responds immediately, even when it is busy. */
  readonly timeoutMs: number;
}

/** With these defaults, `docker ps` against a hung engine fails after ten seconds. */
export const defaultLivenessOptions: LivenessOptions = {
  initialIntervalMs: 2_000,
  maxIntervalMs: 30_000,
  timeoutMs: 8_000,
};

/**
 * Runs `work` and rejects with a retryable `RucheError` if the engine stops responding to pings.
 *
 * The signal passed to `work` also follows the caller's signal, even after `work` resolves, so it can still abort a
 * stream that `work` opened.
 */
export async function withLivenessCheck<T>(
  connection: EngineConnection,
  options: LivenessOptions,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const dead = new AbortController();
  const done = new AbortController();
  const pinging = pingUntilDone(connection, options, done.signal, (error) => dead.abort(error));
  try {
    return await work(AbortSignal.any([dead.signal, signal]));
  } catch (error) {
    throw dead.signal.aborted ? dead.signal.reason : error;
  } finally {
    done.abort();
    await pinging;
  }
}

/** Pings the engine with exponential backoff until `done` aborts or a ping fails. Never rejects. */
async function pingUntilDone(
  connection: EngineConnection,
  { initialIntervalMs, maxIntervalMs, timeoutMs }: LivenessOptions,
  done: AbortSignal,
  onFailure: (error: unknown) => void,
): Promise<void> {
  const backoff = new Backoff({ initialMs: initialIntervalMs, maxMs: maxIntervalMs });
  for (;;) {
    await sleep(systemTimers, backoff.next(), done);
    if (done.aborted) return;
    try {
      await connection.ping(timeoutMs, done);
    } catch (error) {
      if (!done.aborted) onFailure(toUnreachableError(connection.address, error));
      return;
    }
  }
}

function toUnreachableError(address: string, error: unknown): RucheError {
  if (error instanceof RucheError && error.code === 'engine-unreachable') return error;
  return engineError('engine-unreachable', {
    address,
    reason: `the engine is not responding (${messageOf(error)})`,
    cause: error,
  });
}
