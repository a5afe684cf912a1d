/** Services with the label `ruche.unreachable.action=stop`. See docs/design/tasks.md#leases. */
import { modelError } from '../errors.ts';
import { type Labels, labelValue } from '../labels/lookup.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { hasOneReplica, hasRequiredData, networkVolumeMounts } from '../volume/local-volumes.ts';
import { TASK_LEASE_MS } from '../wording/index.ts';
import { drainPolicy, OVERLAP_LABEL, rollbackPolicy, serviceModeKind, updatePolicy } from './policies.ts';

export { TASK_LEASE_MS };

/**
 * A task counts as stopped this long after the last moment from which its lease can have been renewed. Beyond the lease,
 * it allows 8 seconds for the kill and for the error of the clocks. See "The fencing delay" in docs/design/standby.md.
 */
export const FENCING_DELAY_MS = TASK_LEASE_MS + 8_000;

/**
 * The time that a write which ends the renewals of a lease may take to commit. Its timestamp is from before the commit,
 * and the managers renew the lease in between.
 */
export const COMMIT_ALLOWANCE_MS = 7_000;

/**
 * The fewest managers with which tasks get leases for an automatic failover. With fewer, the failure of one manager
 * loses the quorum, and every lease would expire.
 */
export const MIN_MANAGERS_FOR_LEASES = 3;

/** Reports whether a user has turned the automatic failover of a service off, so that its tasks get no lease. */
export function declinesLease(Labels: Labels | undefined): boolean {
  return Labels?.['ruche.unreachable.action'] === 'keep';
}

/** Reports whether a slot of the service must never have two running tasks, even during a partition. */
export function isExclusive(Labels: Labels | undefined): boolean {
  return Labels?.['ruche.unreachable.action'] === 'stop';
}

/**
 * Reports whether two tasks of a service must not write to a network volume at once. A service says that they may with
 * a `start-first` order, and it chooses its own rules with the labels `ruche.unreachable.*`.
 */
export function expectsOneWriter(spec: ServiceSpec): boolean {
  if (spec.TaskTemplate?.ContainerSpec?.Mounts === undefined) return false;
  if (serviceModeKind(spec) !== 'replicated' || !hasOneReplica(spec)) return false;
  const hasOwnRules = ['ruche.unreachable.action', 'ruche.unreachable.timeout'].some((label) => spec.Labels?.[label]);
  return !hasOwnRules && [updatePolicy(spec), drainPolicy(spec)].every(({ order }) => order === 'stop-first');
}

/** Like `expectsOneWriter`, but only if the spec shows that a task can take its network volumes to another node. */
export function declaresSoleWriter(spec: ServiceSpec): boolean {
  return expectsOneWriter(spec) && networkVolumeMounts(spec).length > 0 && !hasRequiredData(spec);
}

/** Reports whether an exclusive service has agreed to two tasks in a slot during a start-first update. They keep their leases. */
export function allowsOverlap(spec: ServiceSpec): boolean {
  return labelValue(spec, OVERLAP_LABEL) === 'always';
}

/** Throws if a spec asks for exclusive tasks and also for something that would run two in one slot. */
export function checkExclusiveSpec(spec: ServiceSpec): void {
  if (!isExclusive(spec.Labels)) return;
  const reject = (reason: string) => modelError('exclusive-unsupported', { reason });
  if (serviceModeKind(spec) !== 'replicated')
    throw reject('only a replicated service has tasks that move to another node');
  const rollouts = allowsOverlap(spec) ? [] : [updatePolicy(spec), rollbackPolicy(spec)];
  if ([...rollouts, drainPolicy(spec)].some(({ order }) => order === 'start-first'))
    throw reject(
      'start-first runs two tasks at the same time; set the order of updates, rollbacks and drains to stop-first',
    );
  if (labelValue(spec, 'ruche.unreachable.timeout') > 0)
    throw reject('its node stops the task anyway, so ruche.unreachable.timeout would only delay the replacement');
}
