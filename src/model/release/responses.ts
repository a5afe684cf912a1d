/** Defines when a response is worse than that of the previous release. The nodes and the managers share these rules. */
import { formatRouteRequest, type RouteRequest } from '../ingress/route-request.ts';

/** The status "Loop Detected", which a node reports in place of endless redirects. */
export const REDIRECT_LOOP_STATUS = 508;

/** With these, a working application asks for a login or for a pause. A broken one has no reason to send them. */
const ACCESS_CONTROL_STATUSES: readonly number[] = [401, 429];

/** The final status of a request after its redirects, or what happened instead. */
export type SiteResponse = number | string;

/** Returns 0 for a success, 1 for a client error, and 2 for a server error or no response. */
export function severityOf(response: SiteResponse | undefined): 0 | 1 | 2 {
  if (typeof response !== 'number' || response >= 500) return 2;
  return response >= 400 ? 1 : 0;
}

/**
 * Reports whether a response fails a release.
 *
 * @param before The status of the previous release, if it responded.
 * @param accepted The status that the user has declared as intended.
 */
export function isRegression(before: number | undefined, response: SiteResponse, accepted?: number): boolean {
  const isIntended = response === accepted || ACCESS_CONTROL_STATUSES.some((status) => status === response);
  return !isIntended && severityOf(response) > severityOf(before);
}

export function describeStatus(response: SiteResponse): string {
  if (response === REDIRECT_LOOP_STATUS) return 'it redirects in a loop';
  return typeof response === 'number' ? `HTTP status ${response}` : response;
}

/** Describes a response for which `isRegression` is true, with the way to let the release pass. */
export function describeRegression(request: RouteRequest, response: SiteResponse): string {
  const problem = `GET ${formatRouteRequest(request)} worked in the previous release, and now fails: ${describeStatus(response)}`;
  if (response === REDIRECT_LOOP_STATUS) return problem;
  if (severityOf(response) === 1) return `${problem}; if that is intended, add --accept-status ${response}`;
  return `${problem}; if it is only slow to start, the service label ruche.update.deadline allows more time`;
}

/** Describes a published port that a new task does not listen on. `port` is the port of the container. */
export function describeClosedPort(port: number): string {
  return `the task does not listen on port ${port} for other machines, unlike the previous release; if that is intended, change or remove the published port`;
}
