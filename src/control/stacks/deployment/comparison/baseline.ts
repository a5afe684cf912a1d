/** Decides, from how the running release behaves, what the next one must do. See docs/design/release-checks.md. */
import { formatList } from '../../../../base/index.ts';
import {
  COMPARE_LABEL,
  equalCanonical,
  formatRouteRequest,
  type HttpRoute,
  hasFeatureLevel,
  hasHttpRoutes,
  httpRoutes,
  isJob,
  LEVEL_0_6,
  labelValue,
  MIN_ERRORS,
  probesOf,
  type ReleaseBaseline,
  type ReleaseCheck,
  type RequestHistory,
  type RouteBaseline,
  routeRequestOf,
  type ServiceSpec,
  servedRoutes,
  updatePolicy,
  usesHostNetwork,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import type { ServiceChange } from '../revisions/compare.ts';
import {
  type ExaminationPlan,
  planExamination,
  publishedTcpPorts,
  type RouteExamination,
  type ServiceExamination,
} from './examine.ts';

/** How long a task may take to respond if a missing response cannot fail the release, in milliseconds. The user waits meanwhile. */
export const BRIEF_TIMEOUT_MS = 3_000;

/** The number of working requests that are stored for a route. Each step of a deployment rewrites them. */
const MAX_WORKING_REQUESTS = 24;

/** A request that keeps failing within this time before a release does not count as working. In milliseconds. */
const RECENT_ERRORS_MS = 60_000;

/**
 * Returns the services whose behavior a deployment compares before and after the release. That includes the unchanged
 * ones with a route, because a change to an application server or a database breaks the site in front of it.
 */
export function comparedChanges(view: View, changes: readonly ServiceChange[]): ServiceChange[] {
  if (!hasFeatureLevel(view, LEVEL_0_6) || changes.every(({ action }) => action === 'none')) return [];
  return changes.filter(({ action, desired }) => {
    if (desired === undefined || isJob(desired.Spec) || !labelValue(desired.Spec, COMPARE_LABEL)) return false;
    return action !== 'none' || hasHttpRoutes(desired.Spec.Labels);
  });
}

/** Returns the queries to the nodes about the running versions of the services that a deployment compares. */
export function planBaselineExamination(view: View, changes: readonly ServiceChange[]): ExaminationPlan {
  const subjects = comparedChanges(view, changes).flatMap(({ live, desired }) => {
    if (live === undefined || desired === undefined) return [];
    // No probe can enter the network of the host, because it would reach every process of the node.
    if (isJob(live.Spec) || usesHostNetwork(live.Spec)) return [];
    const needsRequests = !hasOwnCheck(desired.Spec);
    const routes = servedRoutes(live).map((route) => ({
      Name: route.Name,
      Request: needsRequests ? routeRequestOf(route) : undefined,
    }));
    return needsRequests || routes.length > 0 ? { service: live, routes } : [];
  });
  return planExamination(view, subjects, BRIEF_TIMEOUT_MS);
}

/**
 * Returns what the new version of a service is compared with, or `undefined` if there is nothing to check.
 *
 * @param running How the running version behaves. It is undefined for a new service, whose routes can only cause warnings.
 */
export function baselineOf(
  change: ServiceChange,
  running: ServiceExamination | undefined,
): ReleaseBaseline | undefined {
  const { live, desired } = change;
  if (desired === undefined) return undefined;
  const needsDefaults = !hasOwnCheck(desired.Spec) && !hasCheckInImage(change, running);
  const routes = httpRoutes(desired.Spec.Labels).filter(({ Maintenance }) => !Maintenance);
  const Routes = routes.map((route): RouteBaseline => {
    const predecessor = findPredecessor(route, live === undefined ? [] : servedRoutes(live));
    const before = predecessor && running?.routes.get(predecessor.Name);
    const Request = needsDefaults ? routeRequestOf(route) : undefined;
    const WorkingRequests = before === undefined ? [] : workingRequests(before);
    return {
      Name: route.Name,
      ...(Request && { Request }),
      ...(Request && typeof before?.response === 'number' && { Status: before.response }),
      ...(WorkingRequests.length > 0 && { WorkingRequests }),
    };
  });
  const Listener = needsDefaults && running?.task?.isListening ? listenerRule(change) : undefined;
  if (Listener !== undefined) return { Listener, Routes };
  return Routes.length > 0 ? { Routes } : undefined;
}

/** Reports whether the user has defined when a task is ready, which replaces the default rules. */
function hasOwnCheck(spec: ServiceSpec): boolean {
  const hasProbe = probesOf(spec.TaskTemplate?.ContainerSpec).some(({ kind }) => kind !== 'Liveness');
  return hasProbe || (healthCheckKind(spec) ?? 'NONE') !== 'NONE';
}

/** Returns the first word of the health check in a spec. Without one, the health check of the image applies. */
function healthCheckKind(spec: ServiceSpec | undefined): string | undefined {
  return spec?.TaskTemplate?.ContainerSpec?.Healthcheck?.Test?.[0];
}

/** The managers do not read the health checks of images, so they assume that the new image has one if the running one does. */
function hasCheckInImage({ live, desired }: ServiceChange, running: ServiceExamination | undefined): boolean {
  const usesImage = [live?.Spec, desired?.Spec].every((spec) => healthCheckKind(spec) === undefined);
  return usesImage && running?.task?.hasHealthCheck === true;
}

/** Returns the running route whose visitors a new route gets. It may have another port, or another host name. */
function findPredecessor(route: HttpRoute, running: readonly HttpRoute[]): HttpRoute | undefined {
  const withSamePath = running.filter(({ Path }) => Path === route.Path);
  return (
    withSamePath.find(({ Hosts }) => Hosts.some((host) => route.Hosts.includes(host))) ??
    withSamePath.find(({ Name }) => Name === route.Name)
  );
}

/**
 * Returns the keys of the most frequent requests that the running release has served, or none if its route is already
 * broken. Each distinct request counts once, so that no client can change the result by repeating one.
 */
function workingRequests({ response, requests }: RouteExamination): string[] {
  const hasLastSucceeded = ({ successAgesMs, errorAgesMs }: RequestHistory) =>
    Math.min(...successAgesMs) < Math.min(...errorAgesMs);
  const working = requests.filter(hasLastSucceeded);
  const isBroken = (typeof response === 'number' && response >= 500) || working.length < requests.length / 2;
  if (isBroken) return [];
  // Requests that differ only in their query or their body have the same key. If one of them keeps failing already, its
  // errors would be blamed on the release as soon as nobody sends the others.
  const reliable = working.filter(
    ({ errorAgesMs }) => errorAgesMs.filter((ageMs) => ageMs <= RECENT_ERRORS_MS).length < MIN_ERRORS,
  );
  reliable.sort((a, b) => b.successAgesMs.length - a.successAgesMs.length);
  return reliable.slice(0, MAX_WORKING_REQUESTS).map(({ key }) => key);
}

/** Returns the rule for the successor of a task that listens on a port. */
function listenerRule({ live, desired, startsTasks }: ServiceChange): ReleaseCheck['Listener'] {
  if (live === undefined || desired === undefined || !startsTasks || usesHostNetwork(desired.Spec)) return undefined;
  // A task with a route is never ready before it listens on the route's port.
  if (httpRoutes(desired.Spec.Labels).length > 0) return undefined;
  // Another command can turn a server into a worker.
  if (!equalCanonical(commandOf(live.Spec), commandOf(desired.Spec))) return undefined;
  return publishedTcpPorts(desired.Spec).length > 0 ? 'required' : 'if-exposed';
}

function commandOf({ TaskTemplate }: ServiceSpec) {
  const { Command = [], Args = [] } = TaskTemplate?.ContainerSpec ?? {};
  return [Command, Args];
}

/** Reports whether the previous release responded to a route's request with a status below 500. */
export function hasResponded({ Status }: RouteBaseline): boolean {
  return Status !== undefined && Status < 500;
}

/** Reports whether anything about a route worked in the previous release, so that it can fail this one. */
export function hasWorked(baseline: RouteBaseline): boolean {
  return hasResponded(baseline) || baseline.WorkingRequests !== undefined;
}

/**
 * Returns what a new task must do before it is ready. The requests count only with the order `start-first`. Otherwise,
 * no old task could take the traffic meanwhile, and an application may need a visit to its upgrade page.
 */
export function readinessCheckOf(baseline: ReleaseBaseline | undefined, spec: ServiceSpec): ReleaseCheck | undefined {
  if (baseline?.Listener !== undefined) return { Listener: baseline.Listener };
  const Requests = baseline?.Routes.filter(hasResponded).flatMap(({ Request }) => Request ?? []) ?? [];
  return Requests.length > 0 && updatePolicy(spec).order === 'start-first' ? { Requests } : undefined;
}

/**
 * Returns the line of a plan about how a changed service will be checked, such as `a new task must listen on a port`.
 *
 * @param unchangedSites The addresses of the working routes of the stack's unchanged services.
 */
export function describeChecks(
  change: ServiceChange,
  running: ServiceExamination | undefined,
  baseline: ReleaseBaseline | undefined,
  unchangedSites: readonly string[],
): string | undefined {
  const spec = change.desired?.Spec;
  if (spec === undefined || isJob(spec) || change.live === undefined || change.action === 'none') return undefined;
  const hasVisitors = baseline?.Routes.some(({ WorkingRequests }) => WorkingRequests !== undefined);
  const rules = [
    ...(change.startsTasks ? [`a new task must ${describeTaskRule(change, spec, running, baseline)}`] : []),
    ...(hasVisitors ? ["visitors' requests must not start to fail"] : []),
    ...(unchangedSites.length > 0 ? [`${formatList(unchangedSites)} must keep working`] : []),
  ];
  return rules.length === 0 ? undefined : rules.join(', and ');
}

function describeTaskRule(
  change: ServiceChange,
  spec: ServiceSpec,
  running: ServiceExamination | undefined,
  baseline: ReleaseBaseline | undefined,
): string {
  const probes = probesOf(spec.TaskTemplate?.ContainerSpec);
  if (probes.some(({ kind }) => kind === 'Readiness')) return 'pass its readiness probe';
  if (probes.some(({ kind }) => kind === 'Primary')) return 'start, and one must pass the primary probe';
  if (hasOwnCheck(spec) || hasCheckInImage(change, running)) return 'pass its health check';
  const requests = baseline?.Routes.filter(hasResponded).flatMap(({ Request }) => Request ?? []) ?? [];
  if (requests.length > 0)
    return `respond to GET ${formatList(requests.map(formatRouteRequest))} with a status below 500`;
  const routePorts = new Set(httpRoutes(spec.Labels).map(({ Port }) => String(Port)));
  if (routePorts.size > 0) return `listen on port ${formatList([...routePorts])}`;
  return baseline?.Listener === undefined ? 'start and keep running' : 'listen on a port';
}
