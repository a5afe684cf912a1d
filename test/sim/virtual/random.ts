import type { Random } from '../../../src/base/index.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';

/**
 * A stream of chance of its own for each purpose: a fault less in a shrunk run must not change what the network does elsewhere.
 */
export function streamOf(seed: number, purpose: string): Random {
  return new SeededRandom(mixed(seed, purpose));
}

/** FNV-1a over the purpose, begun with the seed. */
function mixed(seed: number, purpose: string): number {
  let hash = (0x811c9dc5 ^ Math.imul(seed, 0x9e3779b1)) >>> 0;
  for (let at = 0; at < purpose.length; at++) hash = Math.imul(hash ^ purpose.charCodeAt(at), 0x01000193) >>> 0;
  return hash;
}

/** An integer in `low` … `high`. */
export function between(random: Random, [low, high]: readonly [number, number]): number {
  return low + random.below(Math.max(1, high - low + 1));
}

/** Whether something of this probability (0 … 1) happens. */
export function happens(random: Random, share: number): boolean {
  return random.below(1_000_000) < share * 1_000_000;
}

export function pick<T>(random: Random, items: readonly T[]): T | undefined {
  return items[random.below(items.length)];
}
