import type { TestOptions } from 'vitest';

declare module 'vitest' {
  interface TaskMeta {
    /** Why the test or `describe` block was skipped. The summary of `tools/test.ts` prints it. */
    skipReason?: string;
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
