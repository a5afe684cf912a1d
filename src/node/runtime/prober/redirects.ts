/** Follows the redirects of a site as a browser would, as long as they lead to the same task. */
import type { ProbeRequest, ProbeResult } from '../../../agent/index.ts';
import {
  describeStatus,
  followWithinRoute,
  REDIRECT_LOOP_STATUS,
  type RouteRequest,
  taskPathOf,
  urlOfRouteRequest,
} from '../../../model/index.ts';
import type { PortRequest, Redirect } from './exchange.ts';

/** More redirects than this count as a loop. Browsers allow 20, but no working site needs half as many. */
const MAX_REDIRECTS = 10;
const MAX_COOKIES = 20;

export type SendRequest = (request: PortRequest) => Promise<ProbeResult & { readonly redirect?: Redirect }>;

/**
 * Resolves with the last response. Cookies are sent back, because some sites set one and redirect to the same URL.
 *
 * @param probe Its timeout applies to all requests together.
 */
export async function visitSite(probe: ProbeRequest, site: RouteRequest, send: SendRequest): Promise<ProbeResult> {
  const startedAt = performance.now();
  const cookies = new Map<string, string>();
  let url = urlOfRouteRequest(site);
  let timeoutMs = probe.timeoutMs;
  for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
    const { redirect, ...result } = await send({
      ...probe,
      target: { protocol: 'http', port: site.Port, path: taskPathOf(site, url) },
      origin: site.PublishedPort === undefined ? { ...site, Host: url.hostname } : undefined,
      cookies: [...cookies].slice(-MAX_COOKIES),
      timeoutMs,
    });
    const next = redirect && followWithinRoute(site, url, redirect.location);
    if (redirect === undefined || next === undefined) return result;
    for (const [name, value] of redirect.cookies) cookies.set(name, value);
    url = next;
    // The timeout appears in messages, which should not change with each round, so it shrinks only by whole seconds.
    timeoutMs = Math.max(1, probe.timeoutMs - Math.floor((performance.now() - startedAt) / 1_000) * 1_000);
  }
  return { outcome: 'failure', message: describeStatus(REDIRECT_LOOP_STATUS), status: REDIRECT_LOOP_STATUS };
}
