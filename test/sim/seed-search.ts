/** A situation that a third of the seeds reach is missed by this many in fewer than one of 100,000 searches. */
const MAX_SEEDS = 30;

/**
 * Calls `attempt` with the seeds 1, 2 and so on, and returns its first result other than `undefined` or `false`.
 *
 * Almost any change to the code changes the course of a seed. A test that needs a certain situation therefore searches
 * for it, instead of naming a seed that happens to reach it today.
 *
 * @throws {Error} If no seed reaches the situation. An error of `attempt` ends the search too.
 */
export async function searchSeeds<T>(
  situation: string,
  attempt: (seed: number) => Promise<T | undefined | false>,
): Promise<T> {
  for (let seed = 1; seed <= MAX_SEEDS; seed++) {
    const result = await attempt(seed);
    if (result !== undefined && result !== false) return result;
  }
  throw new Error(`none of the first ${MAX_SEEDS} seeds reached this situation: ${situation}`);
}
