/** Objects that one step looks at: with all loops 0.1 to 0.3 ms (bench `control`). */
const OBJECTS_A_STEP = 64;

/** The work of a beginning in parts, between which others may have their turn. */
export type Steps = Iterable<unknown>;

/** Looks at objects one after the other, a few dozen a step. The list may be of a table that changes between two steps. */
export function* eachInSteps<T>(objects: Iterable<T>, look: (object: T) => void): Generator<undefined> {
  let left = OBJECTS_A_STEP;
  for (const object of objects) {
    look(object);
    if (--left > 0) continue;
    yield;
    left = OBJECTS_A_STEP;
  }
}

/** Several pieces of work side by side: a step of it is one of each that is not done, so that all look at the same objects soon. */
export function* sideBySide(works: readonly Steps[]): Generator<undefined> {
  let open = works.map((work) => work[Symbol.iterator]());
  while (open.length > 0) {
    open = open.filter((work) => work.next().done !== true);
    yield;
  }
}

/** All steps at once. */
export function takeAll(steps: Steps | undefined): void {
  for (const _step of steps ?? []) {
    // What a step does it has done when it is taken.
  }
}

/** All steps at once, for what comes of them. */
export function resultOf<Result>(steps: Generator<undefined, Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
