/** Whether `npm run test:full -- --soak` runs the tests. */
export const isSoak = process.env.SOAK === '1';

/** Returns how often a test repeats its kills, seeds or changes: `count` times with `--soak`, else a tenth of that. */
export function repetitions(count: number): number {
  return isSoak ? count : Math.ceil(count / 10);
}

/** Returns the cases of a table that only `--soak` runs, because they repeat another case with a different fault. */
export function inSoakTier<Case>(cases: readonly Case[]): readonly Case[] {
  return isSoak ? cases : [];
}

/** Whether `npm test` runs the tests. */
export const isFastTier = process.env.RUCHE_TEST_TIER === 'fast';

/**
 * Returns how many random cases a unit test tries: a fifth of `count` in the fast tier, and all of them otherwise. The
 * suite `unit` of the full tier runs every file that calls this function.
 */
export function randomCases(count: number): number {
  return isFastTier ? Math.ceil(count / 5) : count;
}
