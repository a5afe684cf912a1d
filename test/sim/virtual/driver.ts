import { DeterminismGuard } from './guard.ts';
import type { Timeline } from './timeline.ts';

/** Number of steps between yields to the real event loop, where signal handlers and the test runner can run. */
const STEPS_PER_BATCH = 256;

export interface DriveOptions {
  /** Called before each event. Returning true stops the run. */
  readonly isDone: () => boolean;
  /** Called when an event throws or a promise is rejected without a handler. This always indicates a bug. */
  readonly onError: (error: unknown) => void;
}

/**
 * Processes events until `isDone` returns true or no events remain.
 *
 * Each event runs in its own immediate, and Node drains all microtasks between immediates. All work triggered by an
 * event therefore finishes before virtual time advances, which makes runs deterministic. The guard ensures that nothing
 * else triggers work.
 */
export function drive(timeline: Timeline, { isDone, onError }: DriveOptions): Promise<void> {
  const guard = new DeterminismGuard();
  const onRejection = (error: unknown) => onError(error);
  process.on('unhandledRejection', onRejection);
  return new Promise<void>((resolve) => {
    let hasStopped = false;
    const step = () => {
      if (hasStopped) return;
      try {
        hasStopped = isDone() || !timeline.step();
      } catch (error) {
        onError(error);
        hasStopped = true;
      }
    };
    const runBatch = () => {
      // All steps of a batch are queued before the guard is enabled, so no other code runs between them.
      for (let count = 0; count < STEPS_PER_BATCH; count++) realImmediate(step);
      realImmediate(() => {
        guard.disable();
        for (const api of guard.violations.splice(0)) {
          hasStopped = true;
          onError(new Error(`simulation called the nondeterministic API ${api}`));
        }
        if (hasStopped) resolve();
        else realImmediate(runBatch);
      });
      guard.enable();
    };
    realImmediate(runBatch);
  }).finally(() => {
    process.removeListener('unhandledRejection', onRejection);
  });
}

const realImmediate = setImmediate;
