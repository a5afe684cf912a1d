/** Defines when requests count as failing. The status of a cluster and the result of a release share these rules. */

/** Fewer errors than this are never reported, because one visitor can cause them by chance. */
export const MIN_ERRORS = 5;

/** A route is failing if more than this share of its requests are errors. */
export const FAILING_ROUTE_SHARE = 0.5;

/** Many servers respond to an unknown method or HTTP version with these, so any scanner can cause them. */
const CLIENT_FAULTS: readonly number[] = [501, 505];

/** Servers and proxies respond with these while an application is still starting. */
const UNAVAILABLE: readonly number[] = [502, 503, 504];

export interface RequestCounts {
  readonly successes: number;
  readonly errors: number;
}

/** Reports whether a status of 5xx is the client's fault. */
export function isClientFault(status: number): boolean {
  return CLIENT_FAULTS.includes(status);
}

/** Reports whether an HTTP status means that the application cannot respond yet, as opposed to having failed. */
export function isUnavailableStatus(status: number): boolean {
  return UNAVAILABLE.includes(status);
}

/**
 * Reports whether there are enough errors to report, and they are more than `share` of all requests.
 *
 * @param factor Scales both thresholds. A value below 1 keeps something that is already failing from flapping.
 */
export function exceedsErrorShare({ successes, errors }: RequestCounts, share: number, factor = 1): boolean {
  return errors >= MIN_ERRORS * factor && errors / (successes + errors) > share * factor;
}
