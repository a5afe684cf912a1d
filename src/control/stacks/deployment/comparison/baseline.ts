/** Decides, from how the running release behaves, what the next one must do. See docs/design/release-checks.md. */
import {
  COMPARE_LABEL,
  checkedDatabaseOf,
  type EntryPoint,
  type EntryPointBaseline,
  equalCanonical,
  httpRoutes,
  isJob,
  labelValue,
  MIN_ERRORS,
  probesOf,
  type ReleaseBaseline,
  type ReleaseCheck,
  type RequestHistory,
  type Service,
  type ServiceSpec,
  servedRoutes,
  severityOf,
  updatePolicy,
  usesHostNetwork,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import type { ServiceChange } from '../revisions/compare.ts';
import { servicesOfStack, stackOfSpec } from '../revisions/lookup.ts';
import { entryPointsOf, routesOfSpecs } from './entry-points.ts';
import {
  databasePortOf,
  type EntryPointExamination,
  type ExaminationPlan,
  type Examinations,
  planExamination,
  type ServiceExamination,
} from './examine.ts';

/** How long a task may take to respond if a missing response cannot fail the release, in milliseconds. The user waits meanwhile. */
export const BRIEF_TIMEOUT_MS = 3_000;

/** The number of working requests that are stored for a route. Each step of a deployment rewrites them. */
const MAX_WORKING_REQUESTS = 24;

/** A request that keeps failing within this time before a release does not count as working. In milliseconds. */
const RECENT_ERRORS_MS = 60_000;

/** What worked at one entry point of an earlier release. */
export interface Observation {
  readonly service: string;
  readonly entryPoint: EntryPoint;
  readonly results: Omit<EntryPointBaseline, 'Name'>;
}

export function isCompared(spec: ServiceSpec): boolean {
  return !isJob(spec) && labelValue(spec, COMPARE_LABEL);
}

/**
 * Returns the queries to the nodes about the running release. They cover all entry points of the stack. A change to an
 * application server or a database breaks the unchanged site in front of it, and a removed service may have a successor.
 */
export function planBaselineExamination(view: View, changes: readonly ServiceChange[]): ExaminationPlan {
  const isNeeded = changes.some(({ action }) => action !== 'none');
  const neighbors = routesOfSpecs(changes.flatMap(({ live }) => live?.Spec ?? []));
  const subjects = (isNeeded ? changes : []).flatMap(({ action, live, desired }) => {
    if (live === undefined || isJob(live.Spec) || usesHostNetwork(live.Spec)) return [];
    if (!isCompared((desired ?? live).Spec)) return [];
    const entryPoints = entryPointsOf(live.Spec, neighbors, servedRoutes(live));
    const isDatabase = databasePortOf(live.Spec) !== undefined;
    const needsTaskRule = action !== 'none' && desired !== undefined && (isDatabase || !hasOwnCheck(desired.Spec));
    return needsTaskRule || entryPoints.length > 0 ? { service: live, entryPoints } : [];
  });
  return planExamination(view, subjects, BRIEF_TIMEOUT_MS);
}

/** Returns the queries that show how services respond at their entry points now, outside of a deployment. */
export function planResponseExamination(view: View, services: readonly Service[]): ExaminationPlan {
  const compared = services.filter(({ Spec }) => isCompared(Spec));
  const subjects = compared.flatMap((service) => {
    const ofStack = servicesOfStack(view, stackOfSpec(service.Spec) ?? '');
    const neighbors = routesOfSpecs([...new Set([service, ...ofStack.values()])].map(({ Spec }) => Spec));
    const entryPoints = entryPointsOf(service.Spec, neighbors, servedRoutes(service));
    return entryPoints.some(({ request }) => request !== undefined) ? { service, entryPoints } : [];
  });
  return { ...planExamination(view, subjects, BRIEF_TIMEOUT_MS), proxies: [] };
}

export function observationsOf(running: Examinations): Observation[] {
  return [...running].flatMap(([service, { entryPoints }]) =>
    entryPoints.map((examination) => {
      const { entryPoint, response, isListening } = examination;
      const WorkingRequests = workingRequests(examination);
      const results = {
        ...(typeof response === 'number' && { Status: response }),
        ...(isListening && { WasListening: isListening }),
        ...(WorkingRequests.length > 0 && { WorkingRequests }),
      };
      return { service, entryPoint, results };
    }),
  );
}

/**
 * Returns what the entry points of a new service are compared with. Each is listed even if nothing worked there, so
 * that its errors cause a warning.
 *
 * @param releases The observations of earlier releases, newest first. An entry point must match the best of them.
 */
export function entryPointBaselines(
  service: string,
  entryPoints: readonly EntryPoint[],
  releases: ReadonlyArray<readonly Observation[]>,
): EntryPointBaseline[] {
  return entryPoints.flatMap((entryPoint) => {
    const { name, route, request } = entryPoint;
    if (route?.Maintenance) return [];
    const earlier = releases.flatMap((observations) => findPredecessor(service, entryPoint, observations) ?? []);
    // Without the identity headers of forward authentication, the same application may respond differently.
    const hasSameRequest = (other: Observation) =>
      request !== undefined && !other.entryPoint.route?.ForwardAuth === !route?.ForwardAuth;
    const statuses = earlier.filter(hasSameRequest).flatMap(({ results }) => results.Status ?? []);
    const [Status] = statuses.sort((a, b) => severityOf(a) - severityOf(b));
    const WasListening = earlier.some(({ results }) => results.WasListening);
    const keys = new Set(earlier.toReversed().flatMap(({ results }) => results.WorkingRequests ?? []));
    return {
      Name: name,
      ...(Status !== undefined && { Status }),
      ...(WasListening && { WasListening }),
      ...(keys.size > 0 && { WorkingRequests: [...keys].slice(0, MAX_WORKING_REQUESTS) }),
    };
  });
}

/** Returns the entry point whose clients a new one gets. That has the same address, or else the address has changed. */
function findPredecessor(service: string, { name, addresses, route }: EntryPoint, earlier: readonly Observation[]) {
  return (
    earlier.find(({ entryPoint }) => entryPoint.addresses.some((address) => addresses.includes(address))) ??
    earlier.find(
      ({ service: owner, entryPoint }) =>
        owner === service && entryPoint.name === name && entryPoint.route?.Path === route?.Path,
    )
  );
}

/** Reports whether something other than the comparison decides when a new task is ready. */
export function hasReadinessRule(change: ServiceChange, running: ServiceExamination | undefined): boolean {
  return (change.desired !== undefined && hasOwnCheck(change.desired.Spec)) || hasCheckInImage(change, running);
}

/** Reports whether the spec defines when a task is ready, so that the comparison holds back no task. */
function hasOwnCheck(spec: ServiceSpec): boolean {
  const hasProbe = probesOf(spec.TaskTemplate?.ContainerSpec).some(({ kind }) => kind !== 'Liveness');
  return hasProbe || checkedDatabaseOf(spec) !== undefined || (healthCheckKind(spec) ?? 'NONE') !== 'NONE';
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

/**
 * Returns the keys of the most frequent requests that the running release has served, or none if its route is already
 * broken. Each distinct request counts once, so that no client can change the result by repeating one.
 */
function workingRequests({ response, requests }: EntryPointExamination): string[] {
  const hasLastSucceeded = ({ successAgesMs, errorAgesMs, missAgesMs }: RequestHistory) =>
    Math.min(...successAgesMs) < Math.min(...errorAgesMs, ...missAgesMs);
  const working = requests.filter(hasLastSucceeded);
  const failing = requests.filter((history) => !hasLastSucceeded(history) && history.errorAgesMs.length > 0);
  const isBroken = (typeof response === 'number' && response >= 500) || working.length < failing.length;
  if (isBroken) return [];
  // Requests that differ only in their query or their body have the same key. If one of them keeps failing already, its
  // errors would be blamed on the release as soon as nobody sends the others.
  const reliable = working.filter(
    ({ errorAgesMs }) => errorAgesMs.filter((ageMs) => ageMs <= RECENT_ERRORS_MS).length < MIN_ERRORS,
  );
  reliable.sort((a, b) => b.successAgesMs.length - a.successAgesMs.length);
  return reliable.slice(0, MAX_WORKING_REQUESTS).map(({ key }) => key);
}

/** Returns the rule for the successor of a task that listens, if it has no entry point that requires more. */
export function listenerRuleOf({ live, desired }: ServiceChange): ReleaseCheck['Listener'] {
  if (live === undefined || desired === undefined || usesHostNetwork(desired.Spec)) return undefined;
  // A task with a route is never ready before it listens on the route's port.
  if (httpRoutes(desired.Spec.Labels).length > 0) return undefined;
  if (equalCanonical(commandOf(live.Spec), commandOf(desired.Spec))) return 'if-exposed';
  // Another command usually has other options for the same server, but it can also start a worker.
  return 'briefly';
}

/**
 * Returns the port on which the new version of a database must listen, because the running one does.
 *
 * @param inherited The port that a failed release, which is still in place, had to keep open.
 */
export function requiredDatabasePort(
  { desired, startsTasks }: ServiceChange,
  running: ServiceExamination | undefined,
  inherited: number | undefined,
): number | undefined {
  const port = desired && databasePortOf(desired.Spec);
  if (port === undefined) return undefined;
  return port === inherited || (startsTasks && running?.task?.openPorts.includes(port)) ? port : undefined;
}

function commandOf({ TaskTemplate }: ServiceSpec) {
  const { Command = [], Args = [] } = TaskTemplate?.ContainerSpec ?? {};
  return [Command, Args];
}

/** Reports whether the previous release responded to an entry point's request with a status below 500. */
export function hasResponded({ Status }: EntryPointBaseline): boolean {
  return severityOf(Status) < 2;
}

/** Reports whether anything about an entry point worked in the previous release, so that it can fail this one. */
export function hasWorked(baseline: EntryPointBaseline): boolean {
  return hasResponded(baseline) || baseline.WasListening === true || baseline.WorkingRequests !== undefined;
}

export function hasWorkingEntryPoint(baseline: ReleaseBaseline | undefined): boolean {
  return baseline?.EntryPoints.some(hasWorked) ?? false;
}

/**
 * Returns what a new task must do before it is ready. The requests count only with the order `start-first`. Otherwise,
 * no old task could take the traffic meanwhile, and an application may need a visit to its upgrade page.
 *
 * @param stack The specs of all services of the release.
 */
export function readinessCheckOf(
  baseline: ReleaseBaseline | undefined,
  spec: ServiceSpec,
  stack: readonly ServiceSpec[],
): ReleaseCheck | undefined {
  if (baseline === undefined || hasOwnCheck(spec)) return undefined;
  const { Listener, EntryPoints, AcceptedStatus } = baseline;
  if (Listener !== undefined) return { Listener };
  const compared = entryPointsOf(spec, routesOfSpecs(stack)).map((entryPoint) => ({
    ...entryPoint,
    ...EntryPoints.find(({ Name }) => Name === entryPoint.name),
  }));
  const Ports = compared.filter(({ WasListening }) => WasListening).map(({ port }) => port);
  const Requests = compared.flatMap(({ request, Status = 500 }) =>
    request && Status < 500 ? { ...request, Status } : [],
  );
  const holdsRequests = Requests.length > 0 && updatePolicy(spec).order === 'start-first';
  if (Ports.length === 0 && !holdsRequests) return undefined;
  return {
    ...(Ports.length > 0 && { Ports }),
    ...(holdsRequests && { Requests, ...(AcceptedStatus !== undefined && { AcceptedStatus }) }),
  };
}
