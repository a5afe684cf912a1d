import type { RucheError } from '../../../base/index.ts';
import {
  claimsConflict,
  claimsOfHost,
  type HostClaim,
  hostClaims,
  type Service,
  type ServiceId,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { Precondition, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { unchanged } from '../../runtime/writes.ts';

/** Managers and proxies compare the routes of one host name with each other, so their work grows with the square of this number. */
const MAX_ROUTES_PER_HOST = 100;

/**
 * Returns an error if a route of the spec has a host name of another stack, the host name and path of another service, or a
 * host name with too many routes. The error names no other stack, because the user may not be allowed to see it.
 *
 * @param serviceId The service that the spec is for, if it exists.
 * @param isTransfer Lets a deployment claim the routes of the stack's other services.
 */
export function findHostConflict(
  view: View,
  spec: ServiceSpec,
  serviceId?: ServiceId,
  isTransfer = false,
): RucheError | undefined {
  for (const [host, claims] of Map.groupBy(hostClaims(spec), (claim) => claim.host)) {
    let routeCount = claims.length;
    for (const { other, taken } of claimsOfOtherServices(view, host, serviceId)) {
      const claim = claims.find((own) => claimsConflict(own, taken));
      if (claim === undefined) {
        routeCount++;
        continue;
      }
      if (claim.stack !== taken.stack) return controlError('host-in-other-stack', { host });
      if (isTransfer || hasClaim(view.get('service', serviceId ?? ''), claim)) continue;
      return controlError('route-in-use', { host, path: claim.path, service: other.Spec.Name ?? '' });
    }
    if (routeCount > MAX_ROUTES_PER_HOST) return controlError('too-many-routes', { host, limit: MAX_ROUTES_PER_HOST });
  }
  return undefined;
}

function* claimsOfOtherServices(view: View, host: string, serviceId: ServiceId | undefined) {
  for (const other of view.find('service', 'host', host)) {
    if (other.ID === serviceId) continue;
    for (const taken of claimsOfHost(other.Spec, host)) yield { other, taken };
  }
}

/** Returns the preconditions that keep the result of `findHostConflict` valid until the commit. */
export function hostPreconditions(view: View, spec: ServiceSpec, serviceId?: ServiceId): readonly Precondition[] {
  const except = serviceId !== undefined && { exceptId: serviceId };
  return hostClaims(spec).map((claim) => {
    // While two services share a claim, the other one keeps the host name in the stack.
    const other = [...view.find('service', 'host', claim.host)].find(
      (each) => each.ID !== serviceId && hasClaim(each, claim),
    );
    return other === undefined
      ? { kind: 'hostFree', table: 'service', ...claim, ...except }
      : unchanged('service', other);
  });
}

/** Two services have the same claim during a transfer, and both can still be scaled and updated. */
function hasClaim(service: Service | undefined, claim: HostClaim): boolean {
  return claimsOfHost(service?.Spec ?? {}, claim.host).some(
    (own) => own.stack === claim.stack && claimsConflict(own, claim),
  );
}
