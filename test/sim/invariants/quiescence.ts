import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';

/**
 * Time after the last fault until all nodes have sessions again and no operation is still waiting for an unreachable
 * node.
 */
export const QUIESCENCE_DELAY: Micros = ms(20_000);

/** Returns whether all hosts have been free of faults from `QUIESCENCE_DELAY` before `since` until now. */
export function isQuiescentSince(world: World, since: Micros): boolean {
  return [...world.hosts.values()].every(({ faultFreeFrom }) => since > faultFreeFrom + QUIESCENCE_DELAY);
}
