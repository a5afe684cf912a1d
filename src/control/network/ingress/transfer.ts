/** Decides which routes a service serves when its labels change. `stacks/deployment/rollout/route-transfer.ts` completes the transfer. */
import {
  filterRouteAddresses,
  type HttpRoute,
  hasRouteAddress,
  httpRoutes,
  matchRoute,
  type RouteAddress,
  type RouteTransfer,
  routeAddresses,
  type Service,
  type ServiceSpec,
  servedRoutes,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Returns the name of the service that gets the requests for an address once a deployment has ended. */
export type RouteOwners = (address: RouteAddress) => string | undefined;

/** @param specs All services of a revision. */
export function routeOwners(specs: readonly ServiceSpec[]): RouteOwners {
  const claims = specs.flatMap(({ Name, Labels }) =>
    httpRoutes(Labels).flatMap((route) => route.Hosts.map((host) => ({ Name, host, route }))),
  );
  const byHost = Map.groupBy(claims, ({ host }) => host);
  return (address) => matchRoute(address, (host) => byHost.get(host) ?? [])?.Name;
}

/** Returns the service and the route that get the requests for an address now. */
export function routeHolder(
  view: View,
  address: RouteAddress,
): { readonly service: Service; readonly route: HttpRoute } | undefined {
  return matchRoute(address, (host) =>
    [...view.find('service', 'host', host)].flatMap((service) =>
      servedRoutes(service).flatMap((route) => (route.Hosts.includes(host) ? { service, route } : [])),
    ),
  );
}

/**
 * Returns a service that is about to be written, with a transfer that keeps all requests going where they go now.
 *
 * @param owners Only a deployment knows that another service will take an address that this one gives up.
 */
export function startTransfer(view: View, service: Service, owners?: RouteOwners): Service {
  const before = view.get('service', service.ID);
  const served = before === undefined ? [] : servedRoutes(before);
  const labeled = httpRoutes(service.Spec.Labels);
  const Withheld = routeAddresses(labeled).filter((address) => {
    const holder = hasRouteAddress(served, address) ? undefined : routeHolder(view, address);
    return holder !== undefined && holder.service.ID !== service.ID;
  });
  const Retained = filterRouteAddresses(served, (address) => {
    if (hasRouteAddress(labeled, address)) return false;
    if (owners === undefined) return hasRouteAddress(before?.Internal.RouteTransfer?.Retained ?? [], address);
    const owner = owners(address);
    return owner !== undefined && owner !== service.Spec.Name;
  });
  return withTransfer(service, { Withheld, Retained });
}

/** Sets the transfer of a service, or removes it if it has no effect. */
export function withTransfer(service: Service, { Withheld, Retained: routes }: RouteTransfer): Service {
  const { RouteTransfer: previous, ...Internal } = service.Internal;
  const Retained = routes.filter(({ Hosts }) => Hosts.length > 0);
  if (Withheld.length > 0 || Retained.length > 0)
    return { ...service, Internal: { ...Internal, RouteTransfer: { Withheld, Retained } } };
  return previous === undefined ? service : { ...service, Internal };
}
