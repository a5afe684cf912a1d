import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';

/** From the last fault until all nodes have their sessions, and nobody is waited for in vain any more. */
export const CALM: Micros = ms(20_000);

/** Whether no fault touched any machine for a while before `since`, nor after it. */
export function isCalmSince(world: World, since: Micros): boolean {
  return [...world.hosts.values()].every(({ calmFrom }) => since > calmFrom + CALM);
}
