import type { Clock } from '../../base/index.ts';

/** A leader answers in milliseconds. While there is none nobody is kept waiting for one, ms. */
const PATIENCE_MS = 2_000;

/**
 * What resolves when this manager shows all that the cluster knew at the call, or after a while when it can't be known. Never rejects. All who
 * ask while a question is under way share the next one.
 */
export function newestState(readBarrier: () => Promise<void>, clock: Clock): () => Promise<void> {
  let running: Promise<void> | undefined;
  let next: Promise<void> | undefined;
  const read = (): Promise<void> => {
    const late = Promise.withResolvers<void>();
    const cancel = clock.after(PATIENCE_MS, () => late.resolve());
    running = Promise.race([Promise.allSettled([readBarrier()]), late.promise]).then(() => {
      cancel();
      running = undefined;
    });
    return running;
  };
  return () => {
    if (running === undefined) return read();
    next ??= running.then(() => {
      next = undefined;
      return read();
    });
    return next;
  };
}
