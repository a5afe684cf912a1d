import type { FaultKind, Plan } from '../plan/index.ts';

/** Emphasized faults occur this many times more often, and all other faults this many times less often. */
const FACTOR = 4;

/**
 * Adjusts a plan for a bug that only certain faults expose. Those faults become more frequent and all others less
 * frequent, so that an unrelated restart does not hide the bug's effect before an invariant detects it.
 */
export function emphasizeFaults(plan: Plan, emphasized: readonly FaultKind[] | undefined): Plan {
  if (emphasized === undefined) return plan;
  const kinds: readonly string[] = emphasized;
  const faults = plan.faults.map((family) => ({
    ...family,
    everyMs: kinds.includes(family.kind) ? Math.ceil(family.everyMs / FACTOR) : family.everyMs * FACTOR,
  }));
  return { ...plan, faults };
}
