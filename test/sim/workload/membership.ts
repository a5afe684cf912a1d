import type { ScenarioEvent, SizedPlan } from '../plan/plan.ts';
import { happens, pick, streamOf } from '../virtual/index.ts';

interface Hosts {
  readonly managers: readonly string[];
  readonly workers: readonly string[];
}

/** Requests that change what nodes are to the cluster, whatever they are at the time: some are refused. */
export function drawMembership({ workload, turmoilMs }: SizedPlan, hosts: Hosts, seed: number): ScenarioEvent[] {
  const { membersEveryMs } = workload;
  if (membersEveryMs === undefined) return [];
  const random = streamOf(seed, 'membership');
  const nodes = [...hosts.managers, ...hosts.workers];
  const events: ScenarioEvent[] = [];
  const next = (afterMs: number) => afterMs + 1 + random.below(2 * membersEveryMs);
  for (let atMs = next(0); atMs < turmoilMs; atMs = next(atMs)) {
    const node = pick(random, nodes) ?? 'manager1';
    const to = happens(random, 0.6) ? ('manager' as const) : ('worker' as const);
    const isRemoved = happens(random, 0.25);
    events.push({ atMs, request: isRemoved ? { kind: 'removeNode', node, thenAs: to } : { kind: 'role', node, to } });
  }
  return events;
}
