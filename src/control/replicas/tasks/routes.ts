/** The ports on which each task serves the routes of its service, and whether it does. */
import {
  type CheckedPort,
  checkedPortOf,
  type HttpRoute,
  httpRoutes,
  isJob,
  type ProbeOrigin,
  probeOrigins,
  probesOf,
  type RouteTarget,
  routeTarget,
  type Service,
  servedRoutes,
  type Task,
  templateDifference,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

export interface TaskRouting {
  /** The routes of the task's version. */
  readonly routes: readonly HttpRoute[];
  /** Their distinct ports in ascending order. */
  readonly ports: readonly CheckedPort[];
  /** One entry for each of the service's served routes that the task can take. */
  readonly targets: readonly RouteTarget[];
  /** What the task's HTTP probes send to these ports. */
  readonly origins: readonly ProbeOrigin[];
}

/** The results by spec version. The labels of a template change only together with its service. */
const routings = new WeakMap<Service, Map<number, TaskRouting>>();

/** Returns `undefined` if the service has no routes. */
export function taskRouting(view: View, service: Service, { Internal }: Task): TaskRouting | undefined {
  const served = servedRoutes(service);
  if (served.length === 0 || isJob(service.Spec)) return undefined;
  const byVersion = routings.get(service) ?? new Map<number, TaskRouting>();
  const cached = byVersion.get(Internal.SpecVersion);
  if (cached !== undefined) return cached;
  const routes = routesOfVersion(view, service, Internal.SpecVersion);
  const ports = [...new Set(routes.toSorted((a, b) => a.Port - b.Port).map(checkedPortOf))];
  const probes = probesOf(view.template(service.ID, Internal.SpecVersion)?.Spec.ContainerSpec);
  const origins = probeOrigins(
    routes,
    probes.map(({ target }) => target),
  );
  const routing = { routes, ports, origins, targets: served.flatMap((route) => routeTarget(route, routes) ?? []) };
  routings.set(service, byVersion.set(Internal.SpecVersion, routing));
  return routing;
}

/**
 * A task follows the labels of its service for as long as the service runs the same containers, and then keeps the last
 * ones. Its own template can have older labels, because a change of the placement creates a template but keeps the task.
 */
function routesOfVersion(view: View, { ID, Spec, Internal }: Service, specVersion: number): readonly HttpRoute[] {
  const own = view.template(ID, specVersion);
  if (own === undefined || specVersion === Internal.SpecVersion) return httpRoutes(Spec.Labels);
  const newest = [Internal.SpecVersion, Internal.PreviousSpecVersion ?? specVersion]
    .flatMap((version) => view.template(ID, version) ?? [])
    .find((template) => templateDifference(own, template) !== 'other');
  return httpRoutes((newest ?? own).ServiceLabels);
}

/** Returns the ports that the task's node checks. */
export function checkedPorts(view: View, service: Service, task: Task): readonly CheckedPort[] {
  return taskRouting(view, service, task)?.ports ?? [];
}

/** Reports whether the task's node has confirmed the ports of all its routes. A node that cannot check them reports that. */
export function hasOpenRoutePorts(view: View, service: Service, task: Task): boolean {
  const ports = checkedPorts(view, service, task);
  const check = task.Status.Probes?.Ports;
  return check?.CannotRun === true || ports.every((port) => check?.Open.includes(port));
}
