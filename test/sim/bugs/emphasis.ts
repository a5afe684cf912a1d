import type { FaultKind, Plan } from '../plan/index.ts';

/** How much more often the faults come that a bug needs, and how much more seldom the others. */
const FACTOR = 4;

/**
 * The plan for a bug that few faults bring to light: the same kinds, these more often and all others more seldom, so that what the bug
 * does is not undone by the next restart before anybody could see it.
 */
export function withOften(plan: Plan, often: readonly FaultKind[] | undefined): Plan {
  if (often === undefined) return plan;
  const kinds: readonly string[] = often;
  const faults = plan.faults.map((family) => ({
    ...family,
    everyMs: kinds.includes(family.kind) ? Math.ceil(family.everyMs / FACTOR) : family.everyMs * FACTOR,
  }));
  return { ...plan, faults };
}
