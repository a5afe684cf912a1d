/** Services with the labels `ruche.autoscale.*`. See docs/design/tasks.md#autoscaling. */
import { modelError } from '../errors.ts';
import type { EventAttributes } from '../kind.ts';
import { labelValue } from '../labels/lookup.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import type { Timestamp } from '../timestamp.ts';
import { desiredReplicas, serviceModeKind } from './policies.ts';
import type { AutoscaleState, ScalingDecision, Service } from './service.ts';

const MAX_LABEL = 'ruche.autoscale.max';
const KEPT_DECISIONS = 30;

/** A resource that replicas are measured by. */
export interface AutoscaleMetric {
  readonly resource: 'cpu' | 'memory';
  /** The average usage to aim for, as a percentage of `base`. */
  readonly targetPercent: number;
  /** The reservation of a task, or else its limit, in billionths of a CPU or in bytes. */
  readonly base: number;
}

export interface AutoscalePolicy {
  readonly min: number;
  readonly max: number;
  /** A valid spec has at least one. */
  readonly metrics: readonly AutoscaleMetric[];
  /** How long fewer replicas must have been enough before any are removed. */
  readonly windowMs: number;
}

export const isAutoscaled = (spec: ServiceSpec): boolean => spec.Labels?.[MAX_LABEL] !== undefined;

export function autoscalePolicy(spec: ServiceSpec): AutoscalePolicy | undefined {
  const max = labelValue(spec, MAX_LABEL);
  if (max === undefined) return undefined;
  const { Reservations, Limits } = spec.TaskTemplate?.Resources ?? {};
  const metrics = (['cpu', 'memory'] as const).flatMap((resource) => {
    const targetPercent = labelValue(spec, `ruche.autoscale.${resource}`);
    const field = resource === 'cpu' ? 'NanoCPUs' : 'MemoryBytes';
    const base = Number(Reservations?.[field] || Limits?.[field] || 0);
    return targetPercent === undefined ? [] : { resource, targetPercent, base };
  });
  const [min, windowMs] = [labelValue(spec, 'ruche.autoscale.min'), labelValue(spec, 'ruche.autoscale.window')];
  return { min, max, metrics, windowMs };
}

/**
 * Gives an autoscaled spec the replica count nearest to `replicas` that its labels allow. Any other spec is returned as it
 * is. Every write of a spec goes through this, so the count in an old spec or in a file never undoes the autoscaler.
 */
export function withAutoscaledReplicas(spec: ServiceSpec, replicas: number): ServiceSpec {
  const policy = autoscalePolicy(spec);
  if (policy === undefined) return spec;
  const Replicas = Math.min(policy.max, Math.max(policy.min, replicas));
  return Replicas === desiredReplicas(spec) ? spec : { ...spec, Mode: { Replicated: { Replicas } } };
}

export function withDecision(state: AutoscaleState | undefined, decision: ScalingDecision): AutoscaleState {
  return { ...state, Decisions: [...(state?.Decisions ?? []), decision].slice(-KEPT_DECISIONS) };
}

/** Brings the state of a service in line with the spec that it has just accepted. */
export function withScalingRecord(service: Service, before: Service, now: Timestamp): Service {
  const { Autoscale, ...Internal } = service.Internal;
  if (!isAutoscaled(service.Spec)) return Autoscale === undefined ? service : { ...service, Internal };
  const [From, To] = [desiredReplicas(before.Spec), desiredReplicas(service.Spec)];
  if (From === To) return service;
  const decision = { At: Date.parse(now), From, To, Reason: 'an update changed the count or its bounds' };
  return {
    ...service,
    Internal: { ...Internal, Autoscale: withDecision({ Decisions: Autoscale?.Decisions ?? [] }, decision) },
  };
}

/** Throws if a spec has autoscaling labels that cannot take effect. Each label has already been checked on its own. */
export function checkAutoscaleLabels(spec: ServiceSpec): void {
  const policy = autoscalePolicy(spec);
  if (policy === undefined) {
    const label = Object.keys(spec.Labels ?? {}).find((name) => name.startsWith('ruche.autoscale.'));
    if (label !== undefined) throw modelError('label-needs-label', { label, required: MAX_LABEL });
    return;
  }
  const reject = (reason: string) => modelError('autoscale-unsupported', { reason });
  if (serviceModeKind(spec) !== 'replicated') throw reject('only a replicated service has a number of replicas');
  if (policy.min > policy.max) throw reject(`ruche.autoscale.min is greater than ${MAX_LABEL}`);
  if (policy.metrics.length === 0)
    throw reject('it has no target; set the label ruche.autoscale.cpu or ruche.autoscale.memory to a percentage');
  const { Limits } = spec.TaskTemplate?.Resources ?? {};
  for (const { resource, targetPercent, base } of policy.metrics) {
    const label = `ruche.autoscale.${resource}`;
    if (base === 0)
      throw reject(
        `${label} is a share of the reservation or limit, and it has neither; set --reserve-${resource}, or deploy.resources.reservations in a Compose file`,
      );
    const limit = Number(Limits?.[resource === 'cpu' ? 'NanoCPUs' : 'MemoryBytes'] ?? 0);
    // Usage must exceed the target by the tolerance before a replica is added.
    if (limit > 0 && (base * targetPercent * (1 + AUTOSCALE_TOLERANCE)) / 100 >= limit)
      throw reject(`its limit keeps the usage from exceeding the target; lower ${label}, or raise the limit`);
  }
}

/** The share by which the usage may differ from the target without causing a change. */
export const AUTOSCALE_TOLERANCE = 0.1;

/** Describes the decision or the obstacle that a write has added. */
export function scalingAttributes(
  before: AutoscaleState | undefined,
  after: AutoscaleState | undefined,
): EventAttributes {
  const [old, newest] = [before?.Decisions.at(-1), after?.Decisions.at(-1)];
  const isNew = newest !== undefined && (old?.At !== newest.At || old.To !== newest.To);
  const hasNewObstacle = before?.Obstacle !== after?.Obstacle;
  return {
    ...(isNew && { message: `scaled from ${newest.From} to ${newest.To} replicas, because ${newest.Reason}` }),
    ...(hasNewObstacle && { 'autoscale.obstacle': after?.Obstacle ?? 'none' }),
  };
}
