/** Decides which routes a service serves when its labels change. `stacks/deployment/rollout/route-transfer.ts` completes the transfer. */
import {
  filterRouteAddresses,
  guardsOf,
  type HttpRoute,
  hasFeatureLevel,
  hasRouteAddress,
  httpRoutes,
  isPassthrough,
  LEVEL_0_8,
  matchRoute,
  NO_PATH,
  type RouteAddress,
  type RouteTransfer,
  routeAddresses,
  routeAddressKey,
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
  // The proxies of version 0.7 would serve such an address with neither route.
  const guarded = hasFeatureLevel(view, LEVEL_0_8) ? lastingGuards(served, labeled) : [];
  return withTransfer(service, {
    Withheld: [...Withheld, ...routeAddresses(guarded).filter((address) => hasRouteAddress(labeled, address))],
    Retained: [...filterRouteAddresses(Retained, (address) => !hasRouteAddress(guarded, address)), ...guarded],
  });
}

/**
 * Returns a route for each address that loses a guard. It is the new route with the old guards, and it lasts until the
 * last old task has gone. That version may have no login of its own, and it serves while the new one starts or fails.
 */
function lastingGuards(served: readonly HttpRoute[], labeled: readonly HttpRoute[]): HttpRoute[] {
  if (served.every((route) => guardsOf(route).length === 0)) return [];
  const addresses = new Map(routeAddresses([...served, ...labeled]).map((each) => [routeAddressKey(each), each]));
  return [...addresses.values()].flatMap((address) => {
    const [old, next] = [routeFor(served, address), routeFor(labeled, address)];
    if (old === undefined || next === undefined || !losesGuard(old, next)) return [];
    // The proxy cannot serve a path with a passthrough route, or unopened TLS with another one.
    if (isPassthrough(next) !== (address.Path === NO_PATH)) return [];
    const { BasicAuth = next.BasicAuth, ForwardAuth = next.ForwardAuth } = old;
    const Allow = old.Allow.length > 0 ? old.Allow : next.Allow;
    const guards = { Allow, ...(BasicAuth && { BasicAuth }), ...(ForwardAuth && { ForwardAuth }) };
    return { ...next, ...guards, Hosts: [address.Host], Path: address.Path };
  });
}

/** Reports whether a service retains an address only for a guard that its labels no longer have. */
export function isLastingGuard({ Spec, Internal }: Service, address: RouteAddress): boolean {
  const retained = Internal.RouteTransfer?.Retained.find((route) => hasRouteAddress([route], address));
  const next = routeFor(httpRoutes(Spec.Labels), address);
  return retained !== undefined && next !== undefined && losesGuard(retained, next);
}

function losesGuard(old: HttpRoute, next: HttpRoute): boolean {
  return guardsOf(old).some((guard) => !guardsOf(next).includes(guard));
}

function routeFor(routes: readonly HttpRoute[], address: RouteAddress): HttpRoute | undefined {
  return matchRoute(address, (host) => routes.filter(({ Hosts }) => Hosts.includes(host)).map((route) => ({ route })))
    ?.route;
}

/** Sets the transfer of a service, or removes it if it has no effect. */
export function withTransfer(service: Service, { Withheld, Retained: routes }: RouteTransfer): Service {
  const { RouteTransfer: previous, ...Internal } = service.Internal;
  const Retained = routes.filter(({ Hosts }) => Hosts.length > 0);
  if (Withheld.length > 0 || Retained.length > 0)
    return { ...service, Internal: { ...Internal, RouteTransfer: { Withheld, Retained } } };
  return previous === undefined ? service : { ...service, Internal };
}
