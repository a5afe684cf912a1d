import { streamOf } from '../virtual/index.ts';
import type { FaultFamily, Plan } from './plan.ts';

/**
 * The plan with the part of its trouble that this seed has. Faults hide each other: a restart mends what a lost message left wrong, and
 * nothing is held to its deadline while the next fault is under way. So most runs leave most kinds out (Groce and others, "Swarm Testing", 2012).
 */
export function mixedBy(plan: Plan, seed: number): Plan {
  const { mixes = [], workload } = plan;
  const mix = mixes[seed % Math.max(1, mixes.length)];
  if (mix === undefined) return plan;
  const { families = plan.faults.length, faultRate, requestRate } = mix;
  const faults = someOf(plan.faults, families, seed).map((one) => ({
    ...one,
    everyMs: atRate(one.everyMs, faultRate),
  }));
  const { everyMs, membersEveryMs } = workload;
  const members = membersEveryMs !== undefined && { membersEveryMs: atRate(membersEveryMs, requestRate) };
  return { ...unmixed(plan), faults, workload: { ...workload, everyMs: atRate(everyMs, requestRate), ...members } };
}

/** The plan with all its trouble in every run. */
export function unmixed({ mixes: _mixes, ...plan }: Plan): Plan {
  return plan;
}

function atRate(everyMs: number, rate: number): number {
  return Math.max(1, Math.round(everyMs / rate));
}

/** So many of them, each as likely as any other, in their order (Knuth's algorithm S). */
function someOf(all: readonly FaultFamily[], count: number, seed: number): readonly FaultFamily[] {
  const random = streamOf(seed, 'families');
  const some: FaultFamily[] = [];
  for (const [at, family] of all.entries()) if (random.below(all.length - at) < count - some.length) some.push(family);
  return some;
}
