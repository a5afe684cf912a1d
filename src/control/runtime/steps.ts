/** Number of objects per step. With all loops running, a step takes 0.1 to 0.3 ms (see the `control` benchmark). */
const OBJECTS_PER_STEP = 64;

/** Startup work split into steps, so that other work can run in between. */
export type Steps = Iterable<unknown>;

/** Visits each object, yielding after every `OBJECTS_PER_STEP` objects. The table may change between steps. */
export function* eachInSteps<T>(objects: Iterable<T>, visit: (object: T) => void): Generator<undefined> {
  let remaining = OBJECTS_PER_STEP;
  for (const object of objects) {
    visit(object);
    if (--remaining > 0) continue;
    yield;
    remaining = OBJECTS_PER_STEP;
  }
}

/** Advances every unfinished sequence once per step, so that they all visit the same objects at about the same time. */
export function* interleave(sequences: readonly Steps[]): Generator<undefined> {
  let active = sequences.map((sequence) => sequence[Symbol.iterator]());
  while (active.length > 0) {
    active = active.filter((sequence) => sequence.next().done !== true);
    yield;
  }
}

/** Runs all steps synchronously. */
export function runSteps(steps: Steps | undefined): void {
  for (const _step of steps ?? []) {
    // Iterating performs the work.
  }
}

/** Runs all steps synchronously and returns the result. */
export function runToCompletion<Result>(steps: Generator<undefined, Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
