import { drawFaults } from '../faults/draw.ts';
import { randomBetween, randomStream } from '../virtual/index.ts';
import { generateDataActions } from '../workload/data.ts';
import { generateRequests } from '../workload/generate.ts';
import { generateMembershipChanges } from '../workload/membership.ts';
import { generateOutages } from '../workload/outages.ts';
import { generatePanics } from '../workload/panic.ts';
import { generateStackActions } from '../workload/stacks.ts';
import { applyMix, withoutMixes } from './mix.ts';
import type { Plan, ScenarioEvent, SizedPlan } from './plan.ts';

/** A plan resolved with a seed: every fault and request of a run, with its time. */
export interface Scenario {
  readonly seed: number;
  readonly plan: SizedPlan;
  readonly events: readonly ScenarioEvent[];
}

/** Generates the random faults and requests of a plan. The same seed always produces the same scenario. */
export function generateScenario(plan: Plan, seed: number): Scenario {
  const sized = resolveSizes(applyMix(plan, seed), seed);
  const hosts = hostNames(sized);
  const events = [
    ...sized.events,
    ...drawFaults(sized, hosts, seed),
    ...generateRequests(sized, hosts, seed),
    ...generateMembershipChanges(sized, hosts, seed),
    ...generateStackActions(sized, seed),
    ...generateDataActions(sized, [...hosts.managers, ...hosts.workers], seed),
    ...generateOutages(sized, seed),
    ...generatePanics(sized, hosts.workers, seed),
  ];
  return { seed, plan: sized, events: events.sort((a, b) => a.atMs - b.atMs) };
}

function resolveSizes(plan: Plan, seed: number): SizedPlan {
  const random = randomStream(seed, 'sizes');
  const resolveSize = (size: number | [number, number]) =>
    typeof size === 'number' ? size : randomBetween(random, size);
  return {
    ...plan,
    cluster: { ...plan.cluster, workers: resolveSize(plan.cluster.workers) },
    workload: { ...plan.workload, services: resolveSize(plan.workload.services) },
  };
}

/**
 * Returns the plan with its maximum sizes and all faults. Such runs reach most behaviors within the first few minutes.
 */
export function withMaxSizes(plan: Plan): Plan {
  const largest = (size: number | [number, number]) => (typeof size === 'number' ? size : size[1]);
  return {
    ...withoutMixes(plan),
    cluster: { ...plan.cluster, workers: largest(plan.cluster.workers) },
    workload: { ...plan.workload, services: largest(plan.workload.services) },
  };
}

/**
 * Converts a scenario to a plan that contains only fixed events. The seed still controls lower-level details such as
 * latencies.
 */
export function scenarioToPlan({ plan, events }: Scenario): SizedPlan {
  return { ...plan, workload: { everyMs: plan.workload.everyMs, services: 0 }, faults: [], events: [...events] };
}

export function hostNames({ cluster }: SizedPlan): {
  readonly managers: readonly string[];
  readonly workers: readonly string[];
} {
  const numbered = (name: string, count: number) => Array.from({ length: count }, (_, index) => `${name}${index + 1}`);
  return { managers: numbered('manager', cluster.managers), workers: numbered('worker', cluster.workers) };
}
