import type { RucheError } from '../../base/index.ts';
import { claimsConflict, claimsOfHost, hostClaims, type ServiceId, type ServiceSpec } from '../../model/index.ts';
import type { Precondition, View } from '../../store/index.ts';
import { controlError } from '../errors.ts';

/** Managers and proxies compare the routes of one host name with each other, so their work grows with the square of this number. */
const MAX_ROUTES_PER_HOST = 100;

/**
 * Returns an error if a route of the spec has a host name of another stack, the host name and path of another service, or a
 * host name with too many routes. The error names no other stack, because the user may not be allowed to see it.
 *
 * @param serviceId The service that the spec is for, if it exists.
 */
export function findHostConflict(view: View, spec: ServiceSpec, serviceId?: ServiceId): RucheError | undefined {
  for (const [host, claims] of Map.groupBy(hostClaims(spec), (claim) => claim.host)) {
    let routeCount = claims.length;
    for (const other of view.find('service', 'host', host)) {
      if (other.ID === serviceId) continue;
      for (const taken of claimsOfHost(other.Spec, host)) {
        routeCount++;
        const claim = claims.find((own) => claimsConflict(own, taken));
        if (claim === undefined) continue;
        if (claim.stack !== taken.stack) return controlError('host-in-other-stack', { host });
        return controlError('route-in-use', { host, path: claim.path, service: other.Spec.Name ?? '' });
      }
    }
    if (routeCount > MAX_ROUTES_PER_HOST) return controlError('too-many-routes', { host, limit: MAX_ROUTES_PER_HOST });
  }
  return undefined;
}

/** Returns the preconditions that keep the result of `findHostConflict` valid until the commit. */
export function hostPreconditions(spec: ServiceSpec, serviceId?: ServiceId): readonly Precondition[] {
  const except = serviceId !== undefined && { exceptId: serviceId };
  return hostClaims(spec).map((claim) => ({ kind: 'hostFree', table: 'service', ...claim, ...except }));
}
