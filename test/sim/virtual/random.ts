import type { Random } from '../../../src/base/index.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';

/**
 * Returns an independent random stream for each purpose, so that removing a fault while shrinking does not change
 * unrelated random choices. Changing a purpose string changes the run that each seed replays.
 */
export function randomStream(seed: number, purpose: string): Random {
  return new SeededRandom(deriveSeed(seed, purpose));
}

/** Computes the FNV-1a hash of the purpose, initialized with the seed. */
function deriveSeed(seed: number, purpose: string): number {
  let hash = (0x811c9dc5 ^ Math.imul(seed, 0x9e3779b1)) >>> 0;
  for (let index = 0; index < purpose.length; index++)
    hash = Math.imul(hash ^ purpose.charCodeAt(index), 0x01000193) >>> 0;
  return hash;
}

/** Returns a random integer from `low` to `high`, inclusive. */
export function randomBetween(random: Random, [low, high]: readonly [number, number]): number {
  return low + random.below(Math.max(1, high - low + 1));
}

/** Returns true with the given probability (0 to 1). */
export function withProbability(random: Random, probability: number): boolean {
  return random.below(1_000_000) < probability * 1_000_000;
}

export function pick<T>(random: Random, items: readonly T[]): T | undefined {
  return items[random.below(items.length)];
}
