/** Which route gets a request, and which routes a service serves while host names or paths move between services. */
import { type HttpRoute, httpRoutes, isPassthrough, NO_PATH } from './routes.ts';

/** One host name of a route, with the route's path. */
export interface RouteAddress {
  readonly Host: string;
  readonly Path: string;
}

/** How the routes that a service serves differ from those of its labels. See docs/design/ingress.md. */
export interface RouteTransfer {
  /** The addresses in the labels whose requests go to another service. */
  readonly Withheld: readonly RouteAddress[];
  /** The routes that the labels no longer have, and that the service keeps until their next service is ready. */
  readonly Retained: readonly HttpRoute[];
}

/** Where one task takes the requests of the route with this name. */
export type RouteTarget = Pick<HttpRoute, 'Name' | 'Port' | 'Protocol'>;

/** A port that must accept connections. With the suffix, it must also answer the connection preface of HTTP/2. */
export type CheckedPort = number | `${number}/h2c`;

export function checkedPortOf({ Port, Protocol }: RouteTarget): CheckedPort {
  return Protocol === 'h2c' ? `${Port}/h2c` : Port;
}

/** The parts of a service that determine its routes. */
interface RoutedService {
  readonly Spec: { readonly Labels?: Readonly<Record<string, string>> };
  readonly Internal: { readonly RouteTransfer?: RouteTransfer };
}

export function routeAddresses(routes: readonly HttpRoute[]): RouteAddress[] {
  return routes.flatMap(({ Hosts, Path }) => Hosts.map((Host) => ({ Host, Path })));
}

/** Returns a key that is equal for two addresses that only one service can serve. See `claimsConflict`. */
export function routeAddressKey({ Host, Path }: RouteAddress): string {
  return Host + Path.toLowerCase();
}

export function hasRouteAddress(routes: readonly HttpRoute[], { Host, Path }: RouteAddress): boolean {
  return routes.some((route) => route.Path.toLowerCase() === Path.toLowerCase() && route.Hosts.includes(Host));
}

/** Returns the routes with only the addresses that pass a test. A route can be left without a host name. */
export function filterRouteAddresses(
  routes: readonly HttpRoute[],
  isKept: (address: RouteAddress) => boolean,
): HttpRoute[] {
  return routes.map((route) => ({ ...route, Hosts: route.Hosts.filter((Host) => isKept({ Host, Path: route.Path })) }));
}

/** Returns the routes in a service's labels, and those that it retains. All of them need certificates. */
export function claimedRoutes({ Spec, Internal }: RoutedService): readonly HttpRoute[] {
  const routes = httpRoutes(Spec.Labels);
  return Internal.RouteTransfer === undefined ? routes : [...routes, ...Internal.RouteTransfer.Retained];
}

/** Whether a range in CIDR notation has only one address. */
export function isSingleAddress(range: string): boolean {
  return range.endsWith(range.includes(':') ? '/128' : '/32');
}

/** Returns the entries in the allowlists of a service's routes that have more than one address. */
export function allowedRanges(service: RoutedService | undefined): readonly string[] {
  const routes = service === undefined ? [] : claimedRoutes(service);
  return routes.flatMap(({ Allow }) => Allow.filter((range) => !isSingleAddress(range)));
}

const servedDuringTransfer = new WeakMap<RoutedService, readonly HttpRoute[]>();

/** Returns the routes whose requests the proxies send to a service. Their names are unique. */
export function servedRoutes(service: RoutedService): readonly HttpRoute[] {
  const labeled = httpRoutes(service.Spec.Labels);
  const { RouteTransfer } = service.Internal;
  if (RouteTransfer === undefined) return labeled;
  const cached = servedDuringTransfer.get(service);
  if (cached !== undefined) return cached;
  const withheld = new Set(RouteTransfer.Withheld.map(routeAddressKey));
  const routes = filterRouteAddresses(labeled, (address) => !withheld.has(routeAddressKey(address)));
  // A rollback of the service can bring a retained address back into its labels.
  const remaining = filterRouteAddresses(RouteTransfer.Retained, (address) => !hasRouteAddress(routes, address));
  for (const retained of remaining) {
    let { Name } = retained;
    for (let count = 1; routes.some((route) => route.Name === Name); count++) Name = `retained-${count}`;
    routes.push({ ...retained, Name });
  }
  servedDuringTransfer.set(service, routes);
  return routes;
}

/**
 * Selects the candidate that gets the requests for an address, as the proxy does: an exact host name hides the wildcard,
 * and then the longest path wins. A path that differs only in case counts as the same one. Unopened TLS goes to the
 * passthrough route. Without one, the proxy opens it for the route of `/`.
 *
 * @param candidatesOf Returns the candidates whose route lists a host name or a wildcard.
 */
export function matchRoute<Candidate extends { readonly route: HttpRoute }>(
  { Host, Path }: RouteAddress,
  candidatesOf: (host: string) => readonly Candidate[],
): Candidate | undefined {
  const exact = candidatesOf(Host);
  const candidates = exact.length > 0 ? exact : candidatesOf(Host.replace(/^[^.]+/, '*'));
  const covers = (prefix: string) =>
    prefix === '/' || prefix.toLowerCase() === Path.toLowerCase() || Path.startsWith(`${prefix}/`);
  const passthrough = Path === NO_PATH ? candidates.find(({ route }) => isPassthrough(route)) : undefined;
  if (passthrough !== undefined) return passthrough;
  const matching = candidates.filter(({ route }) => covers(route.Path));
  return matching.sort((a, b) => b.route.Path.length - a.route.Path.length)[0];
}

/**
 * Returns where a task takes the requests of a route, or `undefined` if its version has nothing like that route. A release
 * can change any part of a route, so the counterpart is the route that would get the same requests, or else the one with
 * the same port, or else the one with the same name.
 *
 * @param taskRoutes The routes of the task's own version.
 */
export function routeTarget(route: HttpRoute, taskRoutes: readonly HttpRoute[]): RouteTarget | undefined {
  // A port takes either TLS or plain HTTP.
  const alike = taskRoutes.filter((own) => isPassthrough(own) === isPassthrough(route));
  const counterpart = alike.includes(route) ? route : findCounterpart(route, alike);
  return counterpart && { Name: route.Name, Port: counterpart.Port, Protocol: counterpart.Protocol };
}

function findCounterpart(route: HttpRoute, taskRoutes: readonly HttpRoute[]): HttpRoute | undefined {
  const candidatesOf = (host: string) =>
    taskRoutes.filter(({ Hosts }) => Hosts.includes(host)).map((own) => ({ route: own }));
  const matches = routeAddresses([route]).flatMap((address) => matchRoute(address, candidatesOf)?.route ?? []);
  return (
    matches.find(({ Path }) => Path === route.Path) ??
    matches[0] ??
    taskRoutes.find(({ Port }) => Port === route.Port) ??
    taskRoutes.find(({ Name }) => Name === route.Name)
  );
}
