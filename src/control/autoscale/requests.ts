import { formatMs } from '../../base/index.ts';
import { autoscalePolicy, desiredReplicas, type Service, type ServiceSpec } from '../../model/index.ts';
import { controlError } from '../errors.ts';

/**
 * Decides what the replica count in a client's spec means if that spec is autoscaled.
 *
 * `docker stack deploy` sends the count of its file every time, and `docker service scale` sends one that a person has just
 * chosen. The API has one request for both. They differ in `TaskTemplate.Runtime`, which only a spec that was read from the
 * API has. A warning reports the outcome in both cases.
 *
 * @param sent The spec before it was accepted.
 * @returns The count for `withAutoscaledReplicas`, and the warnings for the client.
 * @throws {RucheError} `replicas-outside-bounds` if a person has chosen a count that the labels do not allow.
 */
export function requestedReplicas(
  service: Service,
  sent: ServiceSpec,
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
  if (requested < min || requested > max) throw controlError('replicas-outside-bounds', { service: name, min, max });
  const warning =
    `${name} is autoscaled between ${min} and ${max} replicas. It gets ${requested} now, but it grows whenever its load requires, ` +
    `and it may shrink after ${formatMs(windowMs)}. To keep a count, change the labels ruche.autoscale.min and ruche.autoscale.max`;
  return { replicas: requested, warnings: [warning] };
}
