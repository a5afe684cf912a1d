import { type Clock, formatMs, sleep } from '../base/index.ts';
import { failed } from './errors.ts';
import { PAUSE_LEASE_MS } from './transport/operations.ts';

/** Runs a generator to its end, and returns its result. What it yields is discarded. */
export async function resultOf<Result>(generator: AsyncGenerator<unknown, Result>): Promise<Result> {
  for (;;) {
    const next = await generator.next();
    if (next.done) return next.value;
  }
}

/** Passes a stream on. It calls `onChunk` with the size of each chunk. */
export async function* counted(
  chunks: AsyncIterable<Uint8Array>,
  onChunk: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    onChunk(chunk.length);
    yield chunk;
  }
}

/**
 * Runs `work` with a signal that aborts if `work` does not call `onProgress` for `timeoutMs`, until it calls `stopWatching`. The
 * signal also aborts once `work` has settled, which ends any stream that it has left open. It rejects as soon as the signal aborts.
 */
export async function withStallTimeout<T>(
  clock: Clock,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
  work: (signal: AbortSignal, onProgress: () => void, stopWatching: () => void) => Promise<T>,
): Promise<T> {
  const ended = new AbortController();
  let lastProgressAt = clock.now();
  const check = () => {
    const remainingMs = lastProgressAt + timeoutMs - clock.now();
    if (remainingMs > 0) cancel = clock.after(remainingMs, check);
    else ended.abort(failed(`no data was transferred for ${formatMs(timeoutMs)}`));
  };
  let cancel = clock.after(timeoutMs, check);
  const onProgress = () => {
    lastProgressAt = clock.now();
  };
  const combined = AbortSignal.any([signal, ended.signal]);
  try {
    combined.throwIfAborted();
    const aborted = new Promise<never>((_, reject) =>
      combined.addEventListener('abort', () => reject(combined.reason)),
    );
    return await Promise.race([work(combined, onProgress, () => cancel()), aborted]);
  } finally {
    cancel();
    ended.abort(failed('the transfer has ended'));
  }
}

/** Returns a signal that also aborts once `check` rejects. The checks end with the signal, or when the result is disposed of. */
export function watchWhile(
  clock: Clock,
  intervalMs: number,
  check: () => Promise<unknown>,
  signal: AbortSignal,
): Disposable & { readonly signal: AbortSignal } {
  const ended = new AbortController();
  const combined = AbortSignal.any([signal, ended.signal]);
  const watch = async () => {
    while (!combined.aborted) {
      await check();
      await sleep(clock, intervalMs, combined);
    }
  };
  watch().catch((error: unknown) => ended.abort(error));
  return { signal: combined, [Symbol.dispose]: () => ended.abort() };
}

/** Yields once, to confirm a lease. It then lasts until the manager's heartbeats end, fail or are silent for too long. */
export async function* serveLease(
  clock: Clock,
  heartbeats: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  yield new Uint8Array(1);
  await withStallTimeout(clock, { timeoutMs: PAUSE_LEASE_MS, signal }, async (_signal, onProgress) => {
    for await (const _heartbeat of heartbeats) onProgress();
  });
}
