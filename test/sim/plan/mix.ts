import { randomStream } from '../virtual/index.ts';
import type { FaultFamily, Plan } from './plan.ts';

/**
 * Returns the plan with only the faults that this seed selects.
 *
 * Faults mask each other: a restart repairs the damage of a lost message, and no deadline is enforced while a fault is
 * active. Most runs therefore omit most fault kinds (Groce et al., "Swarm Testing", 2012).
 */
export function applyMix(plan: Plan, seed: number): Plan {
  const { mixes = [], workload } = plan;
  const mix = mixes[seed % Math.max(1, mixes.length)];
  if (mix === undefined) return plan;
  const { families = plan.faults.length, faultRate, requestRate } = mix;
  const faults = sampleFamilies(plan.faults, families, seed).map((family) => ({
    ...family,
    everyMs: scaleInterval(family.everyMs, faultRate),
  }));
  const { everyMs, membershipEveryMs } = workload;
  const members = membershipEveryMs !== undefined && {
    membershipEveryMs: scaleInterval(membershipEveryMs, requestRate),
  };
  return {
    ...withoutMixes(plan),
    faults,
    workload: { ...workload, everyMs: scaleInterval(everyMs, requestRate), ...members },
  };
}

/** Returns the plan without its mixes, so that every run includes all faults. */
export function withoutMixes({ mixes: _mixes, ...plan }: Plan): Plan {
  return plan;
}

function scaleInterval(everyMs: number, rate: number): number {
  return Math.max(1, Math.round(everyMs / rate));
}

/** Selects `count` families uniformly at random and preserves their order (Knuth's Algorithm S). */
function sampleFamilies(all: readonly FaultFamily[], count: number, seed: number): readonly FaultFamily[] {
  const random = randomStream(seed, 'families');
  const selected: FaultFamily[] = [];
  for (const [index, family] of all.entries())
    if (random.below(all.length - index) < count - selected.length) selected.push(family);
  return selected;
}
