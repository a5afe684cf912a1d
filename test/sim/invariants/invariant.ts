import type { Observer } from '../world/observer.ts';
import type { World } from '../world/world.ts';

/** Something that must hold in every run. */
export interface Invariant {
  /** What a failing run prints; kept for good, since seeds and the self-test name it. */
  readonly name: string;
  readonly about: string;
  /** Watches one run and calls `world.fail` where it does not hold. */
  readonly observe: (world: World) => Observer;
}
