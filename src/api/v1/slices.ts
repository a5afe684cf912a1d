import { setImmediate as nextTurn } from 'node:timers/promises';

/** An analysis yields to the event loop after this time, in milliseconds. */
const SLICE_MS = 5;

/** Runs the steps, and lets heartbeats and other requests run in between. The first step runs synchronously. */
export async function runInSlices<Result>(
  steps: Generator<undefined, Result>,
  signal: AbortSignal,
  clock: { now(): number } = performance,
): Promise<Result> {
  let sliceStart = clock.now();
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (clock.now() - sliceStart < SLICE_MS) continue;
    await nextTurn();
    signal.throwIfAborted();
    sliceStart = clock.now();
  }
}
