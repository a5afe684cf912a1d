import { formatMs, type Instant } from '../../../base/index.ts';
import {
  autoscalePolicy,
  commandOf,
  desiredReplicas,
  isEquivalentSpec,
  type Service,
  type ServiceSpec,
  withAutoscaledReplicas,
} from '../../../model/index.ts';
import { controlError } from '../../errors.ts';

/** How long a client may hold a spec before it sends it back, as the form of a dashboard does. */
const EDIT_TIME_MS = 15 * 60_000;

/**
 * Decides what the replica count in a client's spec means if that spec is autoscaled.
 *
 * `docker stack deploy` sends the count of its file every time, and `docker service scale` sends one that a person has just
 * chosen. The API has one request for both. They differ in `TaskTemplate.Runtime`, which only a spec that was read from the
 * API has. A warning reports the outcome in both cases.
 *
 * @param sent The spec before it was accepted.
 * @param accepted The same spec in its stored form.
 * @param now The time of day.
 * @returns The count for `withAutoscaledReplicas`, and the warnings for the client.
 * @throws {RucheError} `replicas-outside-bounds` if a person has chosen a count that the labels do not allow.
 */
export function requestedReplicas(
  service: Service,
  sent: ServiceSpec,
  accepted: ServiceSpec,
  now: Instant,
): { readonly replicas: number; readonly warnings: readonly string[] } {
  const current = desiredReplicas(service.Spec);
  const policy = autoscalePolicy(sent);
  const requested = Number(sent.Mode?.Replicated?.Replicas ?? current);
  if (policy === undefined || requested === current) return { replicas: current, warnings: [] };
  const { min, max, windowMs } = policy;
  const name = service.Spec.Name ?? '';
  if (sent.TaskTemplate?.Runtime === undefined) {
    const warning = `${name} is autoscaled between ${min} and ${max} replicas, so it keeps its current count instead of ${requested}`;
    return { replicas: current, warnings: [warning] };
  }
  if (isOutdated(service, accepted, requested, now)) {
    const warning =
      `${name} has just been autoscaled, so it keeps its current count instead of returning to ${requested}. ` +
      `To return, run: ${commandOf({ Kind: 'set-replicas', Service: name, Replicas: requested })}`;
    return { replicas: current, warnings: [warning] };
  }
  if (requested < min || requested > max) throw controlError('replicas-outside-bounds', { service: name, min, max });
  const warning =
    `${name} is autoscaled between ${min} and ${max} replicas. It gets ${requested} now, but it grows whenever its load requires, ` +
    `and it may shrink after ${formatMs(windowMs)}. To keep a count, change the labels ruche.autoscale.min and ruche.autoscale.max`;
  return { replicas: requested, warnings: [warning] };
}

/**
 * Reports whether a client has probably read the count before the autoscaler changed it, and only means to change something
 * else. The version of the request cannot reveal that, because autoscaling does not make a new one.
 */
function isOutdated(service: Service, accepted: ServiceSpec, requested: number, now: Instant): boolean {
  const earliestRead = Math.max(Date.parse(service.UpdatedAt), now - EDIT_TIME_MS);
  const decisions = service.Internal.Autoscale?.Decisions ?? [];
  if (!decisions.some(({ At, From }) => At > earliestRead && From === requested)) return false;
  return !isEquivalentSpec(service.Spec, withAutoscaledReplicas(accepted, desiredReplicas(service.Spec)));
}
