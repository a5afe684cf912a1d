import type { Random } from '../../../src/base/index.ts';
import type { FaultKind, Plan } from '../plan/index.ts';
import type { Seams } from '../world/seams.ts';

/**
 * A bug that the self-test injects at a seam of the simulated world. It imitates a plausible regression that the
 * invariants must detect.
 */
export interface Bug {
  /** Stable identifier, used by `--bug` and in CI. It also seeds the bug's random stream. */
  readonly name: string;
  readonly description: string;
  /** The plan that exposes the bug, if the default plan does not. */
  readonly plan?: Plan;
  /** Number of managers needed to expose the bug. Defaults to the number in the plan. */
  readonly managers?: number;
  /**
   * Faults that expose the bug. These are injected more often and all others less often. An empty list makes all faults
   * rare.
   */
  readonly emphasizedFaults?: readonly FaultKind[];
  /**
   * Length of the fault phase, in milliseconds. A short phase is enough for a bug that only shows during convergence.
   */
  readonly faultPhaseMs?: number;
  /**
   * A seed that is known to expose the bug, for bugs that the first seeds miss. It is tried first. An outdated value
   * only costs time.
   */
  readonly seed?: number;
  /** If it is set, only a failure whose message contains it counts as a detection. */
  readonly symptom?: string;
  /** Returns the seams that inject the bug into one run. `random` is private to that run. */
  readonly seams: (random: Random) => Partial<Seams>;
}
