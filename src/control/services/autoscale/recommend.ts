/** The algorithm follows Kubernetes' horizontal pod autoscaler. */
import { AUTOSCALE_TOLERANCE, type AutoscaleMetric, type AutoscalePolicy } from '../../../model/index.ts';

export type Usage = Readonly<Record<AutoscaleMetric['resource'], number>>;

/** The replicas of a service at one moment. Those that are in neither field are waiting for a node. */
export interface Observation {
  readonly replicas: number;
  /** The usage of each replica that has run long enough, in billionths of a CPU and in bytes. */
  readonly samples: readonly Usage[];
  /** The number of replicas that are starting or have not reported. */
  readonly unmeasured: number;
}

export interface Recommendation {
  /** It may be outside the bounds of the policy. */
  readonly replicas: number;
  readonly reason: string;
}

/** Returns the replicas that the busiest resource needs, or `undefined` if there is no sample. */
export function recommend({ metrics }: AutoscalePolicy, observation: Observation): Recommendation | undefined {
  if (observation.samples.length === 0) return undefined;
  return metrics.map((metric) => recommendFor(metric, observation)).sort((a, b) => b.replicas - a.replicas)[0];
}

function recommendFor({ resource, targetPercent, base }: AutoscaleMetric, observation: Observation): Recommendation {
  const { replicas, samples, unmeasured } = observation;
  const target = (base * targetPercent) / 100;
  const total = samples.reduce((sum, usage) => sum + usage[resource], 0);
  const average = total / samples.length;
  const name = resource === 'cpu' ? 'CPU' : 'memory';
  const reason = `the average ${name} usage is ${Math.round((100 * average) / base)}%, and the target is ${targetPercent}%`;
  // A replica without a sample counts as whatever argues against the change: idle before growth, and busy before shrinking.
  if (average > target) {
    const isAboveTolerance = total / Math.max(replicas, samples.length) > target * (1 + AUTOSCALE_TOLERANCE);
    return { replicas: isAboveTolerance ? Math.max(replicas, Math.ceil(total / target)) : replicas, reason };
  }
  const assumedTotal = total + unmeasured * Math.max(base, target);
  const isBelowTolerance = assumedTotal / replicas < target * (1 - AUTOSCALE_TOLERANCE);
  return { replicas: isBelowTolerance ? Math.ceil(assumedTotal / target) : replicas, reason };
}

/** One step may double the replicas, or add this many if that is more. */
const MIN_GROWTH = 4;

/**
 * Returns the next replica count. It grows at once, and it shrinks only to the highest count that was needed recently.
 *
 * @param peak The highest recommendation within the policy's window, including `wanted`.
 */
export function nextReplicas({ min, max }: AutoscalePolicy, replicas: number, wanted: number, peak: number): number {
  const largestStep = Math.max(2 * replicas, replicas + MIN_GROWTH);
  const next = wanted > replicas ? Math.min(wanted, largestStep) : Math.min(replicas, peak);
  return Math.min(max, Math.max(min, next));
}
