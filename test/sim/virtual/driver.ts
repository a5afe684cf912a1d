import { Guard } from './guard.ts';
import type { Timeline } from './timeline.ts';

/** Steps between two turns of the real event loop, in which a signal or a test runner gets its time. */
const STEPS_PER_TURN = 256;

export interface Drive {
  /** Called before each event; a reason ends the drive. */
  readonly isOver: () => boolean;
  /** An event or a promise threw: always a bug. */
  readonly onError: (error: unknown) => void;
}

/**
 * Handles events until `isOver`, or until there are none. The rule that makes a run repeatable: each event is handled in an immediate
 * of its own, and Node drains all promises between two immediates, so that everything that an event set in motion has come to rest
 * before time moves on. Nothing else may set anything in motion: the guard sees to that.
 */
export function drive(timeline: Timeline, { isOver, onError }: Drive): Promise<void> {
  const guard = new Guard();
  const onRejection = (error: unknown) => onError(error);
  process.on('unhandledRejection', onRejection);
  return new Promise<void>((resolve) => {
    let hasEnded = false;
    const step = () => {
      if (hasEnded) return;
      try {
        hasEnded = isOver() || !timeline.step();
      } catch (error) {
        onError(error);
        hasEnded = true;
      }
    };
    const turn = () => {
      // All of one turn are in the queue before the guard is up, and no other code runs between them.
      for (let count = 0; count < STEPS_PER_TURN; count++) realImmediate(step);
      realImmediate(() => {
        guard.leave();
        for (const what of guard.caught.splice(0)) {
          hasEnded = true;
          onError(new Error(`a run asked the real world for ${what}`));
        }
        if (hasEnded) resolve();
        else realImmediate(turn);
      });
      guard.enter();
    };
    realImmediate(turn);
  }).finally(() => {
    process.removeListener('unhandledRejection', onRejection);
  });
}

const realImmediate = setImmediate;
