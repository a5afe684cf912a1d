import { type ProbeOrigin, probeOrigins } from './probe-origins.ts';
import type { HttpRoute } from './routes.ts';

/** A `GET` of a route's own path, as a task receives it from the proxy. */
export interface RouteRequest extends ProbeOrigin {
  /** The path of the route, or `/` if the proxy strips it. */
  readonly Path: string;
  /** The prefix that the proxy strips, which it sends in the header `X-Forwarded-Prefix`. */
  readonly Prefix?: string;
}

/**
 * Returns the request with which Ruche checks that a route works, or `undefined` if it must not send one. A task behind
 * authentication may trust every request that reaches it, a task with `h2c` need not understand HTTP/1.1, and a route
 * in maintenance is not expected to work.
 */
export function routeRequestOf(route: HttpRoute): RouteRequest | undefined {
  const { BasicAuth, ForwardAuth, Protocol, Maintenance, Redirect, StripPrefix, Port } = route;
  if (BasicAuth !== undefined || ForwardAuth !== undefined || Protocol === 'h2c' || Maintenance) return undefined;
  const Hosts = route.Hosts.filter((host) => !Redirect?.From.includes(host));
  const [origin] = probeOrigins([{ ...route, Hosts }], [{ protocol: 'http', port: Port, path: route.Path }]);
  if (origin === undefined) return undefined;
  if (StripPrefix === undefined) return { ...origin, Path: route.Path };
  return { ...origin, Path: route.Path.slice(StripPrefix.length) || '/', Prefix: StripPrefix };
}

/** Returns the address of a request as a visitor would write it, such as `shop.example.com/api`. */
export function formatRouteRequest({ Host, Prefix, Path }: RouteRequest): string {
  return Prefix === undefined ? Host + Path : Host + Prefix + Path.replace(/\/$/, '');
}
