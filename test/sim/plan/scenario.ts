import { drawFaults } from '../faults/draw.ts';
import { between, streamOf } from '../virtual/index.ts';
import { drawRequests } from '../workload/draw.ts';
import { drawMembership } from '../workload/membership.ts';
import { mixedBy, unmixed } from './mix.ts';
import type { Plan, ScenarioEvent, SizedPlan } from './plan.ts';

/** A plan drawn with a seed: everything that will be done to the cluster, and when. */
export interface Scenario {
  readonly seed: number;
  readonly plan: SizedPlan;
  readonly events: readonly ScenarioEvent[];
}

/** Draws what the plan leaves to chance. Equal seeds give equal scenarios. */
export function drawScenario(plan: Plan, seed: number): Scenario {
  const sized = sizedBy(mixedBy(plan, seed), seed);
  const hosts = hostNames(sized);
  const drawn = [
    ...sized.events,
    ...drawFaults(sized, hosts, seed),
    ...drawRequests(sized, hosts, seed),
    ...drawMembership(sized, hosts, seed),
  ];
  return { seed, plan: sized, events: drawn.sort((a, b) => a.atMs - b.atMs) };
}

function sizedBy(plan: Plan, seed: number): SizedPlan {
  const random = streamOf(seed, 'sizes');
  const drawn = (size: number | [number, number]) => (typeof size === 'number' ? size : between(random, size));
  return {
    ...plan,
    cluster: { ...plan.cluster, workers: drawn(plan.cluster.workers) },
    workload: { ...plan.workload, services: drawn(plan.workload.services) },
  };
}

/** The plan with the upper ends of its sizes, and all its trouble: in such runs most comes about within the first minutes. */
export function atItsLargest(plan: Plan): Plan {
  const largest = (size: number | [number, number]) => (typeof size === 'number' ? size : size[1]);
  return {
    ...unmixed(plan),
    cluster: { ...plan.cluster, workers: largest(plan.cluster.workers) },
    workload: { ...plan.workload, services: largest(plan.workload.services) },
  };
}

/** The scenario as a plan of its own, with nothing left to chance but what the seed decides below events. */
export function planOf({ plan, events }: Scenario): SizedPlan {
  return { ...plan, workload: { everyMs: plan.workload.everyMs, services: 0 }, faults: [], events: [...events] };
}

export function hostNames({ cluster }: SizedPlan): {
  readonly managers: readonly string[];
  readonly workers: readonly string[];
} {
  const numbered = (name: string, count: number) => Array.from({ length: count }, (_, at) => `${name}${at + 1}`);
  return { managers: numbered('manager', cluster.managers), workers: numbered('worker', cluster.workers) };
}
