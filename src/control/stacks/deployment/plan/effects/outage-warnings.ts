/** The outages that a deployment causes even if every new task works. */

import { formatList } from '../../../../../base/index.ts';
import {
  type HttpRoute,
  hasRouteAddress,
  httpRoutes,
  isJob,
  isPredefinedNetwork,
  maxUnavailable,
  portKey,
  type ReleaseBaseline,
  type RouteAddress,
  routeAddresses,
  routeAddressKey,
  type Service,
  type ServiceSpec,
  servedRoutes,
  taskNetworks,
  updatePolicy,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { type RouteOwners, routeHolder, routeOwners, workingTasks } from '../../../../network/ingress/index.ts';
import { hasCheck } from '../../../../replicas/state/index.ts';
import { isKnownReady, isLive, isSoleReplica, letsRequestsWait } from '../../../../replicas/tasks/index.ts';
import { type Warning, warningsAbout } from '../../../../runtime/write-context.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { handoverWarnings, removedFirst } from '../../revisions/volume-handover.ts';
import { claimedPorts, portReleases } from '../../rollout/port-handover.ts';
import { routeGapWarnings } from '../../rollout/route-order.ts';
import { conversionWarnings, plannedConversions } from '../../rollout/volume-conversions.ts';
import { onlyMoves, replicasAfter, taskEffects } from './change-effects.ts';

/** The change of a service that has ready tasks. Any other service has nothing to lose. */
interface ServingChange extends ServiceChange {
  readonly live: Service;
  readonly readyTasks: number;
}

/** Returns a warning for each expected outage. Reads all tasks of the stack. */
export function outageWarnings(
  view: View,
  stack: string,
  changes: readonly ServiceChange[],
  baselines: ReadonlyMap<string, ReleaseBaseline>,
): Warning[] {
  const specs = changes.flatMap(({ desired }) => desired?.Spec ?? []);
  // A removal of the stack needs no warning, because the user expects it to stop.
  if (specs.length === 0) return [];
  const owners = routeOwners(specs);
  const serving = servingChanges(view, changes);
  const changed = serving.filter(({ action }) => action !== 'none');
  // A service that is removed early to free its volume has its own outage warning, which covers its ports too.
  const handingOver = new Set(removedFirst(changes).map(({ name }) => name));
  const releases = servingChanges(view, portReleases(changes));
  return [
    ...warningsAbout(stack, {
      outage: [
        ...handoverWarnings(changes),
        ...conversionWarnings(plannedConversions(view, stack, changes)),
        ...routeGapWarnings(view, changes),
        ...tlsWarnings(serving, specs),
      ],
    }),
    ...[...changed, ...releases].flatMap((change) =>
      warningsAbout(change.name, { outage: stopWarnings(view, change, changes) }),
    ),
    ...changed.flatMap((change) =>
      warningsAbout(change.name, {
        'no-check': mustListen(baselines.get(change.name)) ? [] : missingCheckWarnings(view, change, changes),
        outage: [
          ...rollbackWarnings(view, change),
          ...droppedRouteWarnings(change, owners),
          ...routeTargetWarnings(view, change),
          ...(handingOver.has(change.name) ? [] : portWarnings(change, specs)),
          ...networkWarnings(view, change, serving),
          ...aliasWarnings(change, serving),
        ],
      }),
    ),
  ];
}

function mustListen(baseline: ReleaseBaseline | undefined): boolean {
  if (baseline === undefined) return false;
  return baseline.Listener !== undefined || baseline.EntryPoints.some(({ WasListening }) => WasListening);
}

function servingChanges(view: View, changes: readonly ServiceChange[]): ServingChange[] {
  return changes.flatMap((change) => {
    const { live } = change;
    if (live === undefined || isJob(live.Spec)) return [];
    const ready = [...view.tasksOfService(live.ID)].filter((task) => isLive(task) && isKnownReady(view, task));
    return ready.length === 0 ? [] : { ...change, live, readyTasks: ready.length };
  });
}

function stopWarnings(view: View, change: ServingChange, changes: readonly ServiceChange[]): string[] {
  const { name, live } = change;
  const cause = causeOfStop(view, change);
  if (cause === undefined) return [];
  const routes = cause.isReplacement ? withoutWait(view, live, servedRoutes(live)) : servedRoutes(live);
  const dependents = dependentsOf(name, changes);
  const tasks = [...view.tasksOfService(live.ID)].filter(isLive);
  const isAwaited = cause.isReplacement && isSoleReplica(live.Spec) && letsRequestsWait(view, live, tasks);
  const affected = [
    ...routeAddresses(routes).map(formatAddress),
    ...((live.Spec.EndpointSpec?.Ports ?? []).length > 0 ? ['its published ports'] : []),
    ...dependents.filter((each) => !(isAwaited && hasWaitingRoutes(each))).map(({ Spec }) => Spec.Name ?? ''),
  ];
  // If no service declares a dependency, warn about its neighbors anyway. Many files omit `depends_on`, because Swarm
  // ignores it.
  const mayBeBackend = affected.length + dependents.length === 0 && servedRoutes(live).length === 0;
  if (mayBeBackend && hasNeighbors(change, changes)) affected.push('any service that uses it');
  return affected.length === 0 ? [] : [`${name}: expect an outage for ${formatList(affected)}, because ${cause.text}`];
}

/** Returns those of some routes of a service whose requests do not wait at the proxy while its last task is replaced. */
function withoutWait(view: View, service: Service, routes: readonly HttpRoute[]): readonly HttpRoute[] {
  return letsRequestsWait(view, service) ? routes.filter(({ WaitMs }) => WaitMs === 0) : routes;
}

function hasWaitingRoutes(service: Service): boolean {
  const routes = servedRoutes(service);
  return routes.length > 0 && routes.every(({ WaitMs }) => WaitMs !== 0);
}

/** Returns the existing services that list a service in `depends_on`, except for jobs. */
function dependentsOf(name: string, changes: readonly ServiceChange[]): Service[] {
  return changes.flatMap(({ live, desired }) =>
    live && !isJob(live.Spec) && desired?.DependsOn.some(({ Service }) => Service === name) ? live : [],
  );
}

/** Reports whether another service of the stack shares a network with this one. */
function hasNeighbors({ name, live }: ServingChange, changes: readonly ServiceChange[]): boolean {
  const networks = networksOf(live.Spec);
  const others = changes.flatMap((other) => (other.name === name ? [] : (other.live ?? [])));
  return others.some(({ Spec }) => !isJob(Spec) && !networksOf(Spec).isDisjointFrom(networks));
}

interface CauseOfStop {
  readonly text: string;
  /** Whether each task that stops has a replacement, for which requests can wait. */
  readonly isReplacement?: true;
}

/** Explains why a service will be without a ready task, if it will. */
function causeOfStop(view: View, change: ServingChange): CauseOfStop | undefined {
  const { action, live, desired, readyTasks, move } = change;
  if (desired === undefined) return undefined;
  const remaining = Math.min(readyTasks, replicasAfter(view, live, desired));
  if (remaining === 0) return { text: 'it will have no replicas' };
  if (action === 'replace') return { text: 'a change of the mode stops all its tasks first', isReplacement: true };
  if (move !== undefined && move.tasks >= remaining)
    return { text: `it moves to ${move.to ?? 'the node of its group'}`, isReplacement: true };
  const { order, parallelism } = updatePolicy(desired.Spec);
  const budget = maxUnavailable(desired.Spec) ?? Number.POSITIVE_INFINITY;
  const stoppedTogether = Math.min(taskEffects(view, change).replaced, parallelism || Number.POSITIVE_INFINITY, budget);
  if (order === 'start-first' || stoppedTogether < remaining) return undefined;
  const stopped = remaining === 1 ? 'its only ready task' : 'all its tasks';
  return { text: `a stop-first update stops ${stopped} before a new one is ready`, isReplacement: true };
}

/**
 * Warns of the outage that a rollback would cause. It follows the update order of the old spec, and it also affects the
 * routes that the service has taken over.
 */
function rollbackWarnings(view: View, change: ServingChange): string[] {
  const { name, live, desired, startsTasks, readyTasks } = change;
  const { order, parallelism } = updatePolicy(live.Spec);
  if (!startsTasks || order === 'start-first' || (parallelism > 0 && parallelism < readyTasks)) return [];
  const hasOwnWarning = causeOfStop(view, change) !== undefined;
  const interrupted = routeAddresses(withoutWait(view, live, servedRoutes(live)));
  const addresses = routeAddresses([...servedRoutes(live), ...httpRoutes(desired?.Spec.Labels)]).filter((address) => {
    const holder = routeHolder(view, address)?.service;
    if (holder?.ID !== live.ID) return holder !== undefined;
    return !hasOwnWarning && interrupted.some((other) => routeAddressKey(other) === routeAddressKey(address));
  });
  if (addresses.length === 0) return [];
  const list = formatList([...new Set(addresses.map(formatAddress))]);
  return [
    `${name}: if the release is rolled back, expect an outage for ${list}, because the current version is stop-first`,
  ];
}

/**
 * Warns of a start-first update of a service that has no health check, but a published port or dependents. A new task
 * then replaces the old one as soon as its process starts, even if it is about to crash.
 */
function missingCheckWarnings(view: View, change: ServingChange, changes: readonly ServiceChange[]): string[] {
  const spec = change.desired?.Spec;
  if (spec === undefined || hasCheck(spec) || updatePolicy(spec).order !== 'start-first') return [];
  const port = spec.EndpointSpec?.Ports?.find(({ Protocol = 'tcp' }) => Protocol === 'tcp');
  const hasClients = port !== undefined || dependentsOf(change.name, changes).length > 0;
  // If another service waits for this one with `service_healthy`, the image must have a health check that the spec does
  // not show.
  const isAwaitedAsHealthy = changes
    .flatMap(({ desired }) => desired?.DependsOn ?? [])
    .some(({ Service, Condition }) => Service === change.name && Condition === 'healthy');
  if (!hasClients || isAwaitedAsHealthy || onlyMoves(change) || taskEffects(view, change).replaced === 0) return [];
  return [
    `${change.name}: unless its image has a health check, connections fail until a new task listens; to keep the old task until then, add "ruche.probe.readiness: tcp://:${port?.TargetPort ?? 'PORT'}" under labels`,
  ];
}

function droppedRouteWarnings({ name, live }: ServingChange, owners: RouteOwners): string[] {
  const dropped = routeAddresses(servedRoutes(live)).filter((address) => owners(address) === undefined);
  if (dropped.length === 0) return [];
  return [`${name}: the stack will no longer serve ${formatList(dropped.map(formatAddress))}`];
}

/**
 * Warns if a route gets another port or protocol while the tasks stay. No old task then keeps serving if the new target
 * does not work.
 */
function routeTargetWarnings(view: View, { name, live, desired, startsTasks }: ServingChange): string[] {
  if (startsTasks) return [];
  const working = servedRoutes(live).filter((route) => workingTasks(view, live, route).length > 0);
  return httpRoutes(desired?.Spec.Labels).flatMap((route) => {
    const { Port, Protocol } = route;
    const different = working.filter((before) => before.Port !== Port || before.Protocol !== Protocol);
    const addresses = routeAddresses([route]).filter((address) => hasRouteAddress(different, address));
    if (addresses.length === 0) return [];
    return `${name}: expect an outage for ${formatList(addresses.map(formatAddress))}, unless its running tasks already serve ${Protocol} on port ${Port}`;
  });
}

/**
 * Warns if a host name gains or loses TLS. The redirect to HTTPS starts before it has a certificate, and the
 * certificate is dropped with its last TLS route.
 */
function tlsWarnings(serving: readonly ServingChange[], specs: readonly ServiceSpec[]): string[] {
  const before = tlsByHost(serving.flatMap(({ live }) => servedRoutes(live)));
  const after = tlsByHost(specs.flatMap(({ Labels }) => httpRoutes(Labels)));
  return [...after].flatMap(([host, hasTls]) => {
    if (!before.has(host) || before.get(host) === hasTls) return [];
    return hasTls
      ? `${host}: requests are redirected to HTTPS at once, and can fail until it has a certificate`
      : `${host}: the stack will no longer serve it over HTTPS`;
  });
}

/** Returns for each host name whether any of its routes has TLS. */
function tlsByHost(routes: readonly HttpRoute[]): ReadonlyMap<string, boolean> {
  const secure = new Set(routes.flatMap(({ Hosts, Tls }) => (Tls === 'off' ? [] : Hosts)));
  return new Map(routes.flatMap(({ Hosts }) => Hosts).map((host) => [host, secure.has(host)]));
}

/** Warns of changes that interrupt a published port, which can have only one service and one target at a time. */
function portWarnings({ name, live, desired }: ServingChange, specs: readonly ServiceSpec[]): string[] {
  const before = live.Spec.EndpointSpec?.Ports ?? [];
  const after = new Map(desired?.Spec.EndpointSpec?.Ports?.map((port) => [portKey(port), port]));
  return specs.flatMap((spec) => {
    const interrupted = claimedPorts(before, [spec]).filter((port) => {
      const next = after.get(portKey(port));
      if (next === undefined) return true;
      return spec.Name === name && port.PublishMode !== 'host' && next.TargetPort !== port.TargetPort;
    });
    if (interrupted.length === 0) return [];
    const ports = formatList([...new Set(interrupted.map(({ PublishedPort }) => String(PublishedPort)))]);
    const end = spec.Name === name ? 'all its tasks listen on the new target port' : `${spec.Name} is ready`;
    return `${name}: connections to the published port ${ports} can fail until ${end}`;
  });
}

/**
 * Warns if a service leaves a network. Its DNS name and its VIP disappear as soon as its spec changes, while the old
 * tasks of its clients still use that network.
 */
function networkWarnings(view: View, { name, live, desired }: ServingChange, all: readonly ServingChange[]): string[] {
  if (desired === undefined) return [];
  const after = networksOf(desired.Spec);
  const left = networksOf(live.Spec).difference(after);
  if (left.size === 0) return [];
  const cutOff = all.filter((other) => {
    const networks = networksOf(other.live.Spec);
    return other.name !== name && !networks.isDisjointFrom(left) && networks.isDisjointFrom(after);
  });
  if (cutOff.length === 0) return [];
  const networks = formatList(Array.from(left, (id) => view.get('network', id)?.Spec.Name ?? id));
  const clients = formatList(cutOff.map((other) => other.name));
  return [
    `${name}: it leaves the network ${networks}, so the running tasks of ${clients} can no longer reach it; if they need it, first deploy with both the old and the new network`,
  ];
}

/**
 * Warns if a service loses a network alias. The alias stops resolving as soon as the spec changes, before the clients
 * have been replaced.
 */
function aliasWarnings(change: ServingChange, all: readonly ServingChange[]): string[] {
  const { name, live, desired } = change;
  const aliasesOf = (spec: ServiceSpec) => new Set(taskNetworks(spec).flatMap(({ Aliases = [] }) => Aliases));
  const dropped = desired === undefined ? [] : [...aliasesOf(live.Spec).difference(aliasesOf(desired.Spec))];
  if (dropped.length === 0 || !hasNeighbors(change, all)) return [];
  return [
    `${name}: running tasks can no longer reach it by the network alias ${formatList(dropped)}; if they need it, first deploy with both the old and the new name`,
  ];
}

function networksOf(spec: ServiceSpec): ReadonlySet<string> {
  return new Set(taskNetworks(spec).flatMap(({ Target = '' }) => (isPredefinedNetwork(Target) ? [] : Target)));
}

function formatAddress({ Host, Path }: RouteAddress): string {
  return Host + Path;
}
