/** Whether `npm run soak` runs the tests. */
export const isSoak = process.env.SOAK === '1';

/** Returns how often a test repeats its kills, seeds or changes: `count` times in the soak tier, else a tenth of that. */
export function repetitions(count: number): number {
  return isSoak ? count : Math.ceil(count / 10);
}
