/** The label `ruche.max-unavailable`. See docs/design/replicated-databases.md. */
import { modelError } from '../errors.ts';
import { labelValue } from '../labels/lookup.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { hasPrimaryProbe } from '../task/probes.ts';
import { desiredReplicas, drainPolicy, rollbackPolicy, serviceModeKind, updatePolicy } from './policies.ts';
import { belongsToPreview } from './preview.ts';

const LABEL = 'ruche.max-unavailable';

/** Each decision reads all replicas, and has a precondition for each. */
const MAX_REPLICAS = 100;

/**
 * Returns how many replicas may be unavailable after Ruche has stopped one by choice, or `undefined` for no limit. A
 * preview has no limit, even with a primary probe, because it could then block a drain.
 */
export function maxUnavailable(spec: ServiceSpec): number | undefined {
  const limit = labelValue(spec, LABEL);
  if (limit === 'unlimited' || belongsToPreview(spec)) return undefined;
  return limit ?? (hasPrimaryProbe(spec.TaskTemplate?.ContainerSpec) ? 1 : undefined);
}

/** Reports whether a spec that has not been accepted yet will have a budget. */
export function requestsBudget({ Labels, TaskTemplate }: ServiceSpec): boolean {
  if (belongsToPreview({ Labels })) return false;
  if (Labels?.[LABEL] !== undefined) return Labels[LABEL] !== 'unlimited';
  return TaskTemplate?.ContainerSpec?.Labels?.['ruche.probe.primary'] !== undefined;
}

/** Throws if a spec has a budget that could not be kept. */
export function checkBudget(spec: ServiceSpec): void {
  if (!requestsBudget(spec)) return;
  const label = spec.Labels?.[LABEL] === undefined ? 'ruche.probe.primary' : LABEL;
  const reject = (problem: string) => modelError('spec-unusable', { reason: `${label} ${problem}` });
  if (serviceModeKind(spec) !== 'replicated') throw reject('needs a replicated service: set a number of replicas');
  if (Math.max(desiredReplicas(spec), labelValue(spec, 'ruche.autoscale.max') ?? 0) > MAX_REPLICAS)
    throw reject(`supports up to ${MAX_REPLICAS} replicas: use fewer, or set ${LABEL}=unlimited`);
  if ([updatePolicy(spec), rollbackPolicy(spec), drainPolicy(spec)].some(({ order }) => order === 'start-first'))
    throw reject(
      `needs the order stop-first for updates, rollbacks and drains: change the order, or set ${LABEL}=unlimited`,
    );
}
