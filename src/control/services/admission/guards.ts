/** A guard is the password, the allowlist or the forward authentication of a route. */
import {
  findLabel,
  type GuardLabel,
  guardsOf,
  type HttpRoute,
  httpRoutes,
  isPassthrough,
  labelInGroup,
  matchRoute,
  OFF,
  ROUTE_GUARDS,
  type RouteAddress,
  routeAddresses,
  type ServiceSpec,
} from '../../../model/index.ts';
import { isReturn } from './origin.ts';
import { earlierSpec, type ProposedWrite, stackAround, type Violation, withLabels } from './rule.ts';

interface OwnedRoute {
  readonly spec: ServiceSpec;
  readonly route: HttpRoute;
}

/** A route that serves pages which another one guards. */
interface Exposure {
  readonly guarded: OwnedRoute;
  readonly open: OwnedRoute;
}

const routesOf = (spec: ServiceSpec): OwnedRoute[] => httpRoutes(spec.Labels).map((route) => ({ spec, route }));
const labelOf = ({ route }: OwnedRoute, guard: string) => labelInGroup(guard, route.Name || undefined);
const describe = ({ route }: OwnedRoute) => `${route.Hosts[0]}${route.Path === '/' ? '' : route.Path}`;

/** Finds the routes of a service that would serve a page without the guard that the stack has for it now. */
export function droppedGuards(write: ProposedWrite): Violation[] {
  if (routesOf(write.spec).length === 0) return [];
  const stack = stackAround(write);
  const exposures = findSuccessors(stack.before.flatMap(routesOf), stack.after.flatMap(routesOf));
  const own = exposures.filter(({ open }) => open.spec === write.spec);
  return violationsOf(write, own, (noun, { open }) => `the route ${describe(open)} would lose its ${noun}`);
}

/** Finds the routes that reach a guarded path under another name, because one of the two strips its prefix. */
export function strippedGuards(write: ProposedWrite): Violation[] {
  const keysOf = ({ guarded, open }: Exposure) =>
    missingGuards(guarded.route, open.route).map((guard) => `${describe(guarded)} ${describe(open)} ${guard}`);
  // A bypass that the service already has counts as chosen.
  const existing = new Set(findAliases(earlierSpec(write) ?? {}).flatMap(keysOf));
  const added = findAliases(write.spec).filter((alias) => keysOf(alias).some((key) => !existing.has(key)));
  return violationsOf(
    write,
    added,
    (noun, { guarded, open }) =>
      `with strip-path, the route ${describe(open)} would serve the pages of ${describe(guarded)} without their ${noun}`,
  );
}

/** Pairs each guarded route with those that serve its pages after a write. */
function findSuccessors(before: readonly OwnedRoute[], after: readonly OwnedRoute[]): Exposure[] {
  const guardedRoutes = before.filter(({ route }) => guardsOf(route).length > 0);
  if (guardedRoutes.length === 0) return [];
  const [holderBefore, holderAfter] = [holders(before), holders(after)];
  const addresses = routeAddresses([...guardedRoutes, ...after].map(({ route }) => route));
  const byAddress = addresses.flatMap((address) => {
    const [guarded, open] = [holderBefore(address), holderAfter(address)];
    if (guarded === undefined || open === undefined) return [];
    // The requests of a removed route go to a shorter path. That exposes its pages only if it leads to the same server.
    const isSameServer = open.spec.Name === guarded.spec.Name && open.route.Port === guarded.route.Port;
    return open.route.Path === address.Path || isSameServer || isPassthrough(open.route) ? { guarded, open } : [];
  });
  // A route that gets another host name or path is still the same one.
  const byName = guardedRoutes.flatMap((guarded) => {
    const open = after.find(({ spec, route }) => spec.Name === guarded.spec.Name && route.Name === guarded.route.Name);
    return open === undefined ? [] : { guarded, open };
  });
  return [...byAddress, ...byName];
}

/** Pairs each route with the others that lead to the same path of the same server. */
function findAliases(spec: ServiceSpec): Exposure[] {
  const routes = routesOf(spec);
  if (routes.every(({ route }) => route.StripPrefix === undefined)) return [];
  const holderOf = holders(routes);
  return routes.flatMap((guarded) => {
    const { Hosts, Port, Path, StripPrefix } = guarded.route;
    const pathInTask = StripPrefix === undefined && Path !== '/' ? Path : '';
    const prefixes = ['', ...routes.flatMap(({ route }) => route.StripPrefix ?? [])];
    // A route below a stripped prefix is there to guard an alias. The alias of that would be yet another path.
    const otherPrefixes = prefixes.filter((prefix) => prefix === '' || !pathInTask.startsWith(`${prefix}/`));
    const aliases = Hosts.flatMap((Host) => otherPrefixes.map((prefix) => ({ Host, prefix })));
    return aliases.flatMap(({ Host, prefix }) => {
      const open = holderOf({ Host, Path: prefix + pathInTask || '/' });
      const leadsThere = open?.route.Port === Port && (open.route.StripPrefix ?? '') === prefix;
      return leadsThere && open !== guarded ? { guarded, open } : [];
    });
  });
}

function holders(routes: readonly OwnedRoute[]): (address: RouteAddress) => OwnedRoute | undefined {
  const claims = routes.flatMap((owned) => owned.route.Hosts.map((host) => ({ host, route: owned.route, owned })));
  const byHost = Map.groupBy(claims, ({ host }) => host);
  return (address) => matchRoute(address, (host) => byHost.get(host) ?? [])?.owned;
}

function missingGuards(guarded: HttpRoute, open: HttpRoute): GuardLabel[] {
  return guardsOf(guarded).filter((guard) => !guardsOf(open).includes(guard));
}

/** An earlier allowlist may still have an address that has been removed since. */
function admitsMore(guarded: HttpRoute, open: HttpRoute): boolean {
  return guarded.Allow.length > 0 && open.Allow.some((range) => !guarded.Allow.includes(range));
}

function violationsOf(
  { origin, spec }: ProposedWrite,
  exposures: readonly Exposure[],
  describeLoss: (noun: string, exposure: Exposure) => string,
): Violation[] {
  const byLabel = new Map<string, Violation>();
  for (const exposure of exposures) {
    const { guarded, open } = exposure;
    const lost = missingGuards(guarded.route, open.route);
    if (isReturn(origin) && admitsMore(guarded.route, open.route)) lost.push('ruche.http.allow');
    for (const guard of lost) {
      const label = labelOf(open, guard);
      const value = guarded.spec.Labels?.[labelOf(guarded, guard)];
      const isTurnedOff = spec.Labels?.[label] === OFF && !isReturn(origin);
      if (isTurnedOff || value === undefined || byLabel.has(label)) continue;
      // A route with a shorter path has public pages too, which must not get the guard.
      const isWider = open.route.Path.length < guarded.route.Path.length && open.route.Name !== guarded.route.Name;
      const noun = ROUTE_GUARDS[guard];
      byLabel.set(label, {
        code: 'route',
        problem: `${describeLoss(noun, exposure)}. If you want that, add the label ${label}: "${OFF}"`,
        accept: `guard:${spec.Name}`,
        keep: (next) => (isWider ? withRoute(next, guarded) : withLabels(next, { [label]: value })),
        keptNote: `the route ${describe(isWider ? guarded : open)} keeps its ${noun}`,
        optOut: `to end that, set the label ${label} to ${OFF}`,
      });
    }
  }
  return [...byLabel.values()];
}

/** Adds all labels of a route to a spec. */
function withRoute(next: ServiceSpec, { spec, route }: OwnedRoute): ServiceSpec {
  const isOfRoute = (label: string) => {
    const match = findLabel(label);
    return match?.name.startsWith('ruche.http.') && (match.group ?? '') === route.Name;
  };
  return withLabels(next, Object.fromEntries(Object.entries(spec.Labels ?? {}).filter(([label]) => isOfRoute(label))));
}
