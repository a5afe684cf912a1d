import type { Observer } from '../world/observer.ts';
import type { World } from '../world/world.ts';

/** A property that must hold in every run. */
export interface Invariant {
  /** Stable identifier that failure reports and tests refer to. */
  readonly name: string;
  readonly description: string;
  /** Creates an observer for one run. The observer calls `world.fail` when the invariant is violated. */
  readonly observe: (world: World) => Observer;
}
