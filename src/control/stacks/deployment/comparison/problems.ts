/** Finds what is worse at the entry points of a service than in the previous release. */
import {
  COMPARE_LABEL,
  describeClosedPort,
  describeRegression,
  describeStatus,
  type EntryPointBaseline,
  exceedsErrorShare,
  FAILING_ROUTE_SHARE,
  formatRouteRequest,
  isRegression,
  isUnavailableStatus,
  type ReleaseBaseline,
  type RequestHistory,
  type SiteResponse,
  severityOf,
} from '../../../../model/index.ts';
import type { EntryPointExamination, ServiceExamination } from './examine.ts';

/** What a round has found wrong with one entry point. */
export interface Problem {
  readonly message: string;
  /** Whether the same thing worked before the release. Otherwise, the problem is only a warning. */
  readonly failsRelease: boolean;
  readonly mayBeStarting: boolean;
  /** Set if the problem is a status of 5xx: how long ago that was last seen, in milliseconds. */
  readonly serverErrorAgeMs?: number;
  /** Set if there are too few requests yet to decide whether the release is broken. */
  readonly isUndecided?: true;
}

/** @param periodMs The visitors' requests of this period count. */
export function findProblems(
  { EntryPoints, AcceptedStatus }: ReleaseBaseline,
  examination: ServiceExamination,
  periodMs: number,
): Problem[] {
  return examination.entryPoints.flatMap((current) => {
    const before = EntryPoints.find(({ Name }) => Name === current.entryPoint.name);
    if (before === undefined) return [];
    const problems = [
      portProblem(before, current) ?? responseProblem(before, current, AcceptedStatus),
      visitorProblem(before, current, periodMs, AcceptedStatus),
    ];
    return problems.filter((problem) => problem !== undefined);
  });
}

/** Returns the problem of a task that responds to its readiness probe with an error. */
export function readinessProblems({ task }: ServiceExamination): Problem[] {
  const status = task?.readinessStatus;
  if (status === undefined || severityOf(status) === 0) return [];
  const advice = 'if it is only slow to start, set the label ruche.probe.readiness.start-period';
  return [regressionOf(`its readiness probe fails: ${describeStatus(status)}; ${advice}`, status)];
}

/** Only silence and the statuses 502 to 504 are signs of a slow start. */
function regressionOf(message: string, response: SiteResponse): Problem {
  const mayBeStarting = typeof response !== 'number' || isUnavailableStatus(response);
  const isServerError = !mayBeStarting && severityOf(response) === 2;
  return { message, failsRelease: true, mayBeStarting, ...(isServerError && { serverErrorAgeMs: 0 }) };
}

/** A database that is ready has opened its ports, so it is not merely starting. */
export function databaseProblems({ DatabasePort }: ReleaseBaseline, { task }: ServiceExamination): Problem[] {
  if (DatabasePort === undefined || task === undefined || task.openPorts.includes(DatabasePort)) return [];
  const advice = `check bind-address or listen_addresses, or if that is intended, set the service label ${COMPARE_LABEL}=false`;
  const message = `the database no longer listens on port ${DatabasePort} for other services; ${advice}`;
  return [{ message, failsRelease: true, mayBeStarting: false }];
}

function portProblem(
  { WasListening }: EntryPointBaseline,
  { entryPoint: { port }, isListening, isOnOneAddress }: EntryPointExamination,
): Problem | undefined {
  if (isOnOneAddress) {
    const advice = 'for a server that listens on its hostname, such as Next.js, set HOSTNAME=0.0.0.0';
    const message = `the task listens on only one of its addresses, but its published port needs 0.0.0.0:${port}; ${advice}`;
    return { message, failsRelease: WasListening === true, mayBeStarting: true };
  }
  if (!WasListening || isListening !== false) return undefined;
  return { message: describeClosedPort(port), failsRelease: true, mayBeStarting: true };
}

/** Returns the problem with the response to the entry point's own request, if there is one. */
function responseProblem(
  { Status }: EntryPointBaseline,
  { entryPoint: { request, route }, response }: EntryPointExamination,
  accepted: number | undefined,
): Problem | undefined {
  if (request === undefined || response === undefined) return undefined;
  const hasStatus = typeof response === 'number';
  if (isRegression(Status, response, accepted)) return regressionOf(describeRegression(request, response), response);
  const warning = (text: string) => ({
    message: `GET ${formatRouteRequest(request)} ${text}: ${describeStatus(response)}`,
    failsRelease: false,
    mayBeStarting: false,
  });
  if (severityOf(response) > severityOf(Status)) return warning('has a different result than before the release');
  // Many APIs respond to `/` with 404, and a published port need not speak HTTP.
  if (severityOf(response) < 2 || (!hasStatus && route === undefined)) return undefined;
  return warning(Status === undefined ? 'fails' : 'fails, as it did before the release');
}

/**
 * Returns the problem with the visitors' requests of the last `periodMs`, if most of them fail.
 *
 * Anyone can send requests, so only errors that the release must have caused count against it. The request must have
 * worked before the release, which excludes one that has always failed. It must also have had no success since, because
 * the proxy does not log the query or the body, with which a client may be able to make a working page fail.
 *
 * Good releases remove pages and rename their assets. Statuses 403 and 404 therefore count only if nothing shows that
 * the site still works, as with an API whose own path has always responded with 404.
 */
function visitorProblem(
  { WorkingRequests }: EntryPointBaseline,
  { entryPoint, response, requests }: EntryPointExamination,
  periodMs: number,
  accepted: number | undefined,
): Problem | undefined {
  const countRecent = (agesMs: readonly number[]) => agesMs.filter((ageMs) => ageMs <= periodMs).length;
  const successes = countRecent(requests.flatMap(({ successAgesMs }) => successAgesMs));
  const suspects = requests.filter(
    ({ key, successAgesMs }) => (WorkingRequests?.includes(key) ?? true) && countRecent(successAgesMs) === 0,
  );
  const areMost = (agesOf: (history: RequestHistory) => readonly number[]) =>
    exceedsErrorShare({ successes, errors: countRecent(suspects.flatMap(agesOf)) }, FAILING_ROUTE_SHARE);
  const isAccepted = (status: number) => accepted !== undefined && severityOf(accepted) === severityOf(status);
  const subject = `most of the visitors' requests for ${entryPoint.addresses[0]}`;

  if (areMost(({ errorAgesMs }) => errorAgesMs)) {
    const problem = `${subject} fail with a status of 5xx`;
    const failing = suspects.filter(({ errorAgesMs }) => countRecent(errorAgesMs) > 0);
    const mayBeStarting = failing.every(({ isUnavailable }) => isUnavailable);
    if (WorkingRequests === undefined || isAccepted(500))
      return { message: problem, failsRelease: false, mayBeStarting };
    const advice = `the service label ruche.update.deadline allows more time, and ${COMPARE_LABEL}=false turns this check off`;
    const message = `${problem}, but worked in the previous release; ${advice}`;
    const serverErrorAgeMs = Math.min(...failing.flatMap(({ errorAgesMs }) => errorAgesMs));
    return { message, failsRelease: true, mayBeStarting, serverErrorAgeMs };
  }
  // On a quiet site, the monitor period is too short for the errors that would fail the release.
  const errors = countRecent(suspects.flatMap(({ errorAgesMs }) => errorAgesMs));
  if (errors > 0 && WorkingRequests !== undefined && !isAccepted(500)) {
    const share = `${errors} of the last ${errors + successes} requests for ${entryPoint.addresses[0]}`;
    const message = `${share} have failed with a status of 5xx, although those pages worked in the previous release`;
    return { message, failsRelease: false, mayBeStarting: false, isUndecided: true };
  }
  const worksInPart = successes > 0 || severityOf(response) === 0;
  if (WorkingRequests === undefined || worksInPart || !areMost(({ missAgesMs }) => missAgesMs)) return undefined;
  const problem = `${subject} fail with status 403 or 404, but worked in the previous release`;
  if (isAccepted(404)) return { message: problem, failsRelease: false, mayBeStarting: false };
  const message = `${problem}; if that is intended, add --accept-status 404`;
  return { message, failsRelease: true, mayBeStarting: false };
}
