/** Orders the writes of a deployment in which host names or paths move between services. */
import { formatList } from '../../../../base/index.ts';
import {
  type HttpRoute,
  haveSameContainers,
  httpRoutes,
  needsCertificate,
  type RevisionService,
  routeAddresses,
  routeAddressKey,
  type Service,
  type ServiceSpec,
  servedRoutes,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { controlError } from '../../../errors.ts';
import {
  desiredCertificate,
  type RouteOwners,
  routeHolder,
  routeOwners,
  workingTasks,
} from '../../../network/ingress/index.ts';
import { hasPin, type ServiceChange, specFor } from '../revisions/compare.ts';
import { about } from '../revisions/errors.ts';
import { nameOfSpec } from '../revisions/lookup.ts';
import { predecessorsOf } from '../revisions/volume-handover.ts';

/** Returns a function that finds the service to which a revision routes a host name and path. */
export function plannedRouteOwners(services: readonly RevisionService[]): RouteOwners {
  return routeOwners(services.map(({ Spec }) => Spec));
}

/**
 * Orders the services of a deployment in which routes move. A service that gives a route to another one is updated
 * after that one has taken it, because its new version may no longer handle those requests. If that order would form a
 * cycle, the service is updated first, and keeps its routes meanwhile.
 */
export class RouteOrder {
  readonly owners: RouteOwners;
  readonly #live: ReadonlyMap<string, Service>;
  readonly #desired: ReadonlyMap<string, RevisionService>;
  readonly #successors = new Map<string, Set<string>>();
  /**
   * The services that wait for another one to take over their routes, but whose containers already match the revision.
   */
  readonly #upToDate = new Set<string>();

  /**
   * Derives the order from the routes of the live and the desired services.
   *
   * @param unwritten The names of the services that the deployment has yet to change.
   */
  constructor(
    view: View,
    live: ReadonlyMap<string, Service>,
    desired: ReadonlyMap<string, RevisionService>,
    unwritten: ReadonlySet<string>,
  ) {
    this.#live = live;
    this.#desired = desired;
    this.owners = plannedRouteOwners([...desired.values()]);
    if (unwritten.size === 0) return;
    const specs = Array.from(desired.values(), ({ Spec }) => Spec);
    const routes = [...specs.flatMap(({ Labels }) => httpRoutes(Labels)), ...[...live.values()].flatMap(servedRoutes)];
    const moves: Array<{ readonly from: string; readonly to: string; readonly route: HttpRoute }> = [];
    for (const address of routeAddresses(routes)) {
      const { service, route } = routeHolder(view, address) ?? {};
      const to = this.owners(address);
      if (service === undefined || route === undefined || to === undefined) continue;
      const from = nameOfSpec(service.Spec);
      if (from === to || !unwritten.has(from) || moves.some((move) => move.route === route && move.to === to)) continue;
      // Order only the moves of routes that work now. A broken route has no requests to protect, and the update may be
      // its repair.
      if (workingTasks(view, service, route).length > 0) moves.push({ from, to, route });
    }
    // If routes move in a cycle, the move that is added last cannot be ordered, and its old service must serve the
    // route with new tasks. The moves for which that works are therefore added last.
    for (const { from, to, route } of moves) if (!canRetain(desired.get(from), route)) this.#addMove(from, to);
    for (const { from, to, route } of moves) if (canRetain(desired.get(from), route)) this.#addMove(from, to);
  }

  /** Returns the services that must be ready and have their routes before this one is written. */
  successorsOf(name: string): string[] {
    return [...(this.#successors.get(name) ?? [])];
  }

  /** Reports whether the running tasks of a service that has not been written can satisfy a dependency on it. */
  isUpToDate(name: string): boolean {
    return this.#upToDate.has(name);
  }

  #addMove(from: string, to: string): void {
    const [live, desired] = [this.#live.get(from), this.#desired.get(from)];
    if (live === undefined || desired === undefined) return;
    // The tasks of a service without routes leave the ingress network, so they could not keep serving an old route.
    const losesAllRoutes = httpRoutes(desired.Spec.Labels).length === 0;
    if (losesAllRoutes && haveSameContainers(live.Spec, specFor(live, desired)) && hasPin(live, desired))
      this.#upToDate.add(from);
    if (!this.#waitsFor(to, from)) this.#successors.set(from, new Set(this.#successors.get(from)).add(to));
  }

  /** Reports whether one service cannot become ready before another one is written. */
  #waitsFor(name: string, other: string): boolean {
    const changeOf = (each: string) => ({ name: each, live: this.#live.get(each), desired: this.#desired.get(each) });
    const changes = Array.from(this.#live.keys(), changeOf);
    const reached = new Set([name]);
    for (const each of reached) {
      const { Spec = {} } = this.#desired.get(each) ?? {};
      for (const dependency of this.#dependenciesOf(each)) reached.add(dependency);
      for (const successor of this.successorsOf(each)) reached.add(successor);
      for (const volumeUser of predecessorsOf(changeOf(each), changes)) reached.add(volumeUser.name);
      for (const [owner, live] of this.#live) if (sharePublishedPort(Spec, live.Spec)) reached.add(owner);
    }
    return reached.has(other);
  }

  /** A dependency that is up to date need not be written first, but its own dependencies must be. */
  #dependenciesOf(name: string): string[] {
    const { DependsOn = [] } = this.#desired.get(name) ?? {};
    const names = new Set(DependsOn.map(({ Service }) => Service));
    for (const each of names)
      if (this.#upToDate.has(each))
        for (const { Service } of this.#desired.get(each)?.DependsOn ?? []) names.add(Service);
    return [...names].filter((each) => !this.#upToDate.has(each));
  }
}

/**
 * Reports whether a service's new tasks could keep serving one of its old routes, for which they must still have its
 * port.
 */
function canRetain(desired: RevisionService | undefined, route: HttpRoute): boolean {
  return httpRoutes(desired?.Spec.Labels).some(({ Port }) => Port === route.Port);
}

function sharePublishedPort(a: ServiceSpec, b: ServiceSpec): boolean {
  const portsOf = ({ EndpointSpec }: ServiceSpec) =>
    (EndpointSpec?.Ports ?? []).flatMap((port) => port.PublishedPort || []);
  return portsOf(a).some((port) => portsOf(b).includes(port));
}

/**
 * Checks that no two services of a revision have the same route. The checks of single writes cannot find that, because
 * they let a service take routes from others of its deployment.
 *
 * @throws {RucheError} `route-in-use`
 */
export function checkDistinctRoutes(services: readonly RevisionService[]): void {
  const owners = new Map<string, string>();
  for (const { Spec } of services)
    about(`service ${Spec.Name}`, () => {
      for (const address of routeAddresses(httpRoutes(Spec.Labels))) {
        const service = owners.get(routeAddressKey(address));
        if (service !== undefined)
          throw controlError('route-in-use', { host: address.Host, path: address.Path, service });
        owners.set(routeAddressKey(address), nameOfSpec(Spec));
      }
    });
}

/** Returns a warning for each change of a route that cannot be made without failed requests. */
export function routeGapWarnings(view: View, changes: readonly ServiceChange[]): string[] {
  const order = new RouteOrder(
    view,
    new Map(changes.flatMap(({ name, live }) => (live === undefined ? [] : [[name, live] as const]))),
    new Map(changes.flatMap(({ name, desired }) => (desired === undefined ? [] : [[name, desired] as const]))),
    new Set(changes.filter(({ action }) => action !== 'none').map(({ name }) => name)),
  );
  return changes.flatMap((change) => [
    ...moveWarnings(view, order, change),
    ...splitWarnings(view, order, change, changes),
    ...httpsWarnings(view, change),
  ]);
}

function moveWarnings(view: View, order: RouteOrder, { name, live, desired }: ServiceChange): string[] {
  if (live === undefined || desired === undefined) return [];
  const lost = servedRoutes(live).filter(
    (route) => !canRetain(desired, route) && workingTasks(view, live, route).length > 0,
  );
  const byOwner = Map.groupBy(routeAddresses(lost), (address) => order.owners(address) ?? name);
  return [...byOwner]
    .filter(([owner]) => owner !== name && !order.successorsOf(name).includes(owner))
    .map(([owner, addresses]) => {
      const list = formatList(addresses.map(({ Host, Path }) => Host + Path));
      return `${name}: requests for ${list} can fail until ${owner} is ready, because ${owner} must wait for the update of ${name}; to avoid that, move the route in a deployment of its own`;
    });
}

/**
 * Warns if a service must be updated before another one takes over its route. It keeps getting those requests
 * meanwhile, but its new version may no longer handle them.
 */
function splitWarnings(
  view: View,
  order: RouteOrder,
  { name, desired }: ServiceChange,
  changes: readonly ServiceChange[],
): string[] {
  return routeAddresses(httpRoutes(desired?.Spec.Labels)).flatMap((address) => {
    const holder = routeHolder(view, address);
    if (holder === undefined || holder.service.Spec.Name === name) return [];
    const from = changes.find(({ live }) => live?.ID === holder.service.ID);
    if (!from?.startsTasks || !canRetain(from.desired, holder.route)) return [];
    if (order.successorsOf(from.name).includes(name)) return [];
    return `${from.name}: its new version gets the requests for ${address.Host}${address.Path} until ${name} is ready; if it cannot handle them, move the route in a deployment of its own`;
  });
}

function httpsWarnings(view: View, { name, desired }: ServiceChange): string[] {
  const secure = httpRoutes(desired?.Spec.Labels).filter(needsCertificate);
  const hosts = routeAddresses(secure)
    .filter((address) => routeHolder(view, address)?.route.Tls === 'off')
    .flatMap(({ Host }) => (desiredCertificate(view, Host)?.served === undefined ? Host : []));
  if (hosts.length === 0) return [];
  return [
    `${name}: requests for ${formatList([...new Set(hosts)])} are redirected to HTTPS, and fail until the certificate is issued`,
  ];
}
