import type { ScenarioEvent, SizedPlan } from '../plan/plan.ts';
import { pick, randomStream, withProbability } from '../virtual/index.ts';

interface Hosts {
  readonly managers: readonly string[];
  readonly workers: readonly string[];
}

/**
 * Generates role changes and node removals without regard to each node's current role, so some of them are rejected.
 */
export function generateMembershipChanges(
  { workload, faultPhaseMs }: SizedPlan,
  hosts: Hosts,
  seed: number,
): ScenarioEvent[] {
  const { membershipEveryMs } = workload;
  if (membershipEveryMs === undefined) return [];
  const random = randomStream(seed, 'membership');
  const nodes = [...hosts.managers, ...hosts.workers];
  const events: ScenarioEvent[] = [];
  const next = (afterMs: number) => afterMs + 1 + random.below(2 * membershipEveryMs);
  for (let atMs = next(0); atMs < faultPhaseMs; atMs = next(atMs)) {
    const node = pick(random, nodes) ?? 'manager1';
    const to = withProbability(random, 0.6) ? ('manager' as const) : ('worker' as const);
    const isRemoved = withProbability(random, 0.25);
    events.push({ atMs, request: isRemoved ? { kind: 'removeNode', node, rejoinAs: to } : { kind: 'role', node, to } });
  }
  return events;
}
