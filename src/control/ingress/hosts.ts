import type { RucheError } from '../../base/index.ts';
import { claimsConflict, hostClaims, type ServiceId, type ServiceSpec } from '../../model/index.ts';
import type { Precondition, View } from '../../store/index.ts';
import { controlError } from '../errors.ts';

/**
 * Returns an error if a route of the spec has a host name of another stack, or the host name and path of another service.
 * The error names no other stack, because the user may not be allowed to see it.
 *
 * @param serviceId The service that the spec is for, if it exists.
 */
export function findHostConflict(view: View, spec: ServiceSpec, serviceId?: ServiceId): RucheError | undefined {
  for (const claim of hostClaims(spec))
    for (const other of view.find('service', 'host', claim.host)) {
      if (other.ID === serviceId) continue;
      const conflict = hostClaims(other.Spec).find((taken) => claimsConflict(claim, taken));
      if (conflict === undefined) continue;
      if (conflict.stack !== claim.stack) return controlError('host-in-other-stack', { host: claim.host });
      return controlError('route-in-use', { host: claim.host, path: claim.path, service: other.Spec.Name ?? '' });
    }
  return undefined;
}

/** Returns the preconditions that keep the result of `findHostConflict` valid until the commit. */
export function hostPreconditions(spec: ServiceSpec, serviceId?: ServiceId): readonly Precondition[] {
  const except = serviceId !== undefined && { exceptId: serviceId };
  return hostClaims(spec).map((claim) => ({ kind: 'hostFree', table: 'service', ...claim, ...except }));
}
