import type { Random } from '../../../src/base/index.ts';
import type { FaultKind } from '../plan/index.ts';
import type { Seams } from '../world/seams.ts';

/** A bug that the simulator must find: what a careless change could bring, put in at a seam of the simulated world. */
export interface Bug {
  /** Kept for good: people and the CI name it. */
  readonly name: string;
  readonly about: string;
  /** It is looked for in clusters of so many managers; without it in those of the plan. */
  readonly managers?: number;
  /** Faults that bring it to light: it is looked for with these more often and the others more seldom; none is few of all. */
  readonly often?: readonly FaultKind[];
  /** How long faults and requests come where it is looked for, ms: one that shows only once all is quiet needs few of them. */
  readonly turmoilMs?: number;
  /** One that finds it, where the first does not, or late: it is tried before all others, and costs no more than time once it finds it no more. */
  readonly seed?: number;
  /** The seams of one run that have it; `random` is that run's own. */
  readonly seams: (random: Random) => Partial<Seams>;
}
