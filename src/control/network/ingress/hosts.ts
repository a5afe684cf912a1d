import type { RucheError } from '../../../base/index.ts';
import {
  belongsToPreview,
  checkPassthrough,
  claimsConflict,
  claimsOfHost,
  type HostClaim,
  hostClaims,
  parentStackOf,
  type Service,
  type ServiceId,
  type ServiceSpec,
  STACK_LABEL,
  stackId,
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
      if (outranksPreviews(spec) && isInPreview(view, other)) continue;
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

/**
 * Throws if a route of the spec and one of another service cannot share a host name, because one of them is a passthrough route.
 * A deployment checks its whole revision instead, because its services change one after the other.
 */
export function checkPassthroughOfHosts(view: View, spec: ServiceSpec, serviceId?: ServiceId): void {
  const services = new Set(hostClaims(spec).flatMap(({ host }) => [...view.find('service', 'host', host)]));
  const stack = spec.Labels?.[STACK_LABEL];
  const others = [...services].filter(({ ID, Spec }) => ID !== serviceId && Spec.Labels?.[STACK_LABEL] === stack);
  checkPassthrough([spec, ...others.map(({ Spec }) => Spec)]);
}

/** Returns the preconditions that keep the result of `findHostConflict` valid until the commit. */
export function hostPreconditions(view: View, spec: ServiceSpec, serviceId?: ServiceId): readonly Precondition[] {
  const except = serviceId !== undefined && { exceptId: serviceId };
  const rank = outranksPreviews(spec) && ({ ignoresPreviews: true } as const);
  return hostClaims(spec).map((claim) => {
    // While two services share a claim, the other one keeps the host name in the stack.
    const other = [...view.find('service', 'host', claim.host)].find(
      (each) => each.ID !== serviceId && hasClaim(each, claim),
    );
    return other === undefined
      ? { kind: 'hostFree', table: 'service', ...claim, ...except, ...rank }
      : unchanged('service', other);
  });
}

/** Two services have the same claim during a transfer, and both can still be scaled and updated. */
function hasClaim(service: Service | undefined, claim: HostClaim): boolean {
  return claimsOfHost(service?.Spec ?? {}, claim.host).some(
    (own) => own.stack === claim.stack && claimsConflict(own, claim),
  );
}

/** Reports whether a spec may claim the host names of previews. `previewHostLoop` then removes the services that had them. */
function outranksPreviews(spec: ServiceSpec): boolean {
  return !belongsToPreview(spec);
}

/** The name alone does not tell, because a stack from before version 0.5 could have the name of a preview. */
function isInPreview(view: View, { Spec }: Service): boolean {
  return belongsToPreview(Spec) && view.get('stack', stackId(Spec.Labels?.[STACK_LABEL] ?? ''))?.Preview !== undefined;
}

const wildcardOf = (host: string) => host.replace(/^[^.]+/, '*');

/**
 * Returns the services of previews that have a host name of an ordinary spec, or a name below one of its wildcards. The
 * previews of the spec's own stack may stay below its wildcards.
 */
export function displacedPreviewServices(view: View, spec: ServiceSpec): Service[] {
  const hosts = new Set(hostClaims(spec).map(({ host }) => host));
  if (hosts.size === 0 || !outranksPreviews(spec)) return [];
  const displaced = new Set([...hosts].flatMap((host) => [...view.find('service', 'host', host)]));
  if ([...hosts].some((host) => host.startsWith('*.')))
    for (const service of servicesOfOtherPreviews(view, spec.Labels?.[STACK_LABEL]))
      if (hostClaims(service.Spec).some(({ host }) => hosts.has(wildcardOf(host)))) displaced.add(service);
  return [...displaced].filter((service) => isInPreview(view, service));
}

function* servicesOfOtherPreviews(view: View, parent: string | undefined): Generator<Service> {
  for (const { Spec, Preview } of view.list('stack'))
    if (Preview !== undefined && parentStackOf(Spec.Name) !== parent) yield* view.find('service', 'stack', Spec.Name);
}

/** Warns if a spec takes host names from previews. It names none of them, because the user may not be allowed to see them. */
export function displacementWarnings(view: View, spec: ServiceSpec): string[] {
  if (displacedPreviewServices(view, spec).length === 0) return [];
  return ['a preview serves one of these host names; previews yield to other stacks, so its service is removed'];
}
