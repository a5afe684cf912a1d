import type { Loop } from '../runtime/loop.ts';
import { Allocator } from './allocator.ts';

/** Gives networks their subnets, services their ports and addresses, tasks and nodes their addresses; then tasks can be placed. */
export function allocateLoop(): Loop {
  return new Allocator();
}
