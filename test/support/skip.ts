import type { TestOptions } from 'vitest';
import { isFastTier, isSoak } from './tier.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** Why the test or `describe` block was skipped. The summary of `tools/test.ts` prints it. */
    skipReason?: string;
    /** Set if nothing is missing, so that the run of the file is complete without this test. */
    isInapplicable?: boolean;
  }
}

/**
 * Returns options for `describe` or `test` that skip it unless `condition` holds. Use this instead of `runIf` and
 * `skipIf`, which cannot report a reason.
 *
 * @example describe('docker cp', skipUnless(hasDockerd, 'dockerd is not installed'), () => { ... });
 */
export function skipUnless(condition: boolean, reason: string): TestOptions {
  return condition ? {} : { skip: true, meta: { skipReason: reason } };
}

/**
 * Like `skipUnless`, for a test that does not apply to a variant, such as one of the engines. `--resume` counts
 * a file as passed despite such a skip, but not if a prerequisite is missing.
 */
export function appliesIf(condition: boolean, reason: string): TestOptions {
  return condition ? {} : { skip: true, meta: { skipReason: reason, isInapplicable: true } };
}

/** Options for a unit test that takes seconds, in a file whose other tests are fast. The gate always runs it. */
export const gateOnly: TestOptions = appliesIf(!isFastTier, 'is too slow for the fast tier');

/** Options for a test that repeats another one with a different fault or a longer wait. */
export const soakOnly: TestOptions = appliesIf(isSoak, 'runs only with --soak');

/** Options for a test of code that is the same on both engines. Its Docker Engine variant runs only with --soak. */
export function engineIndependent(engine: string): TestOptions {
  return appliesIf(engine !== 'docker' || isSoak, 'does not depend on the engine, so it runs only with --soak');
}
