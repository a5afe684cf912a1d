import { Backoff, messageOf, RucheError, sleep } from '../../base/index.ts';
import { engineError } from '../errors.ts';
import type { EngineConnection } from './connection.ts';
import { systemTimers } from './connection-errors.ts';

/** How an engine that hangs is told from one that works long: a pull, a wait or a commit may take hours. */
export interface Probing {
  /** An answer that has not begun after this time has the engine asked whether it lives. */
  readonly firstMs: number;
  /** It is asked again after twice the time before, at most after this: what waits for hours must not cost a question a second. */
  readonly mostMs: number;
  /** It says so at once, also while it works. */
  readonly timeoutMs: number;
}

/** Someone who waits for `docker ps` on an engine that hangs is told after ten seconds. */
export const defaultProbing: Probing = { firstMs: 2_000, mostMs: 30_000, timeoutMs: 8_000 };

/**
 * Waits for `work` as long as the engine lives; one that stops answering ends it with a retryable `RucheError`. The signal that `work` gets
 * also ends with the caller's, and goes on to do so once `work` is done: what it opened may stream on.
 */
export async function whileAlive<T>(
  connection: EngineConnection,
  probing: Probing,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const dead = new AbortController();
  const done = new AbortController();
  const watching = watchOver(connection, probing, done.signal, (error) => dead.abort(error));
  try {
    return await work(AbortSignal.any([dead.signal, signal]));
  } catch (error) {
    throw dead.signal.aborted ? dead.signal.reason : error;
  } finally {
    done.abort();
    await watching;
  }
}

/** Asks again and again, ever more rarely, until `done` or until there is no answer. Never rejects. */
async function watchOver(
  connection: EngineConnection,
  { firstMs, mostMs, timeoutMs }: Probing,
  done: AbortSignal,
  isDead: (error: unknown) => void,
): Promise<void> {
  const backoff = new Backoff({ initialMs: firstMs, maxMs: mostMs });
  for (;;) {
    await sleep(systemTimers, backoff.next(), done);
    if (done.aborted) return;
    try {
      await connection.ping(timeoutMs, done);
    } catch (error) {
      if (!done.aborted) isDead(outageIn(connection.address, error));
      return;
    }
  }
}

/** Most errors say already that the engine hangs, or is gone. */
function outageIn(address: string, error: unknown): RucheError {
  if (error instanceof RucheError && error.code === 'engine-unreachable') return error;
  return engineError('engine-unreachable', { address, why: `it hangs (${messageOf(error)})`, cause: error });
}
