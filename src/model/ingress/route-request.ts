import { type ProbeOrigin, probeOrigins } from './probe-origins.ts';
import { type HttpRoute, isPassthrough } from './routes.ts';

/** The limit on `RouteRequest.OtherPaths`. */
export const MAX_OTHER_PATHS = 64;

/**
 * A `GET` of a route's own path, as a task receives it from the proxy, or a `GET /` of a published port. The optional
 * fields after `Prefix` describe the rest of the site, so that a node can follow the redirects which stay within it.
 */
export interface RouteRequest extends ProbeOrigin {
  /** The path of the route, or `/` if the proxy strips it. */
  readonly Path: string;
  /** The prefix that the proxy strips, which it sends in the header `X-Forwarded-Prefix`. */
  readonly Prefix?: string;
  /** The route's other host names that reach the task. */
  readonly OtherHosts?: readonly string[];
  /** The host names that the proxy redirects. */
  readonly Redirect?: { readonly From: readonly string[]; readonly To: string };
  /** The paths below that of the route which belong to other routes. */
  readonly OtherPaths?: readonly string[];
  /** Set if clients connect to this port of the nodes, and not to the proxy. The request then has no headers of a proxy. */
  readonly PublishedPort?: number;
  /** Set if the task opens TLS itself. */
  readonly UsesTls?: true;
}

/**
 * Returns the request with which Ruche checks that a route works, or `undefined` if it must not send one. A task with
 * `h2c` need not understand HTTP/1.1, and a route in maintenance is not expected to work.
 *
 * @param neighbors The routes of the stack, which may include this one.
 */
export function routeRequestOf(route: HttpRoute, neighbors: readonly HttpRoute[]): RouteRequest | undefined {
  const { Protocol, Maintenance, Redirect, StripPrefix, Port } = route;
  if (Protocol === 'h2c' || Maintenance) return undefined;
  const Hosts = route.Hosts.filter((host) => !Redirect?.From.includes(host));
  const [origin] = probeOrigins([{ ...route, Hosts }], [{ protocol: 'http', port: Port, path: route.Path }]);
  if (origin === undefined) return undefined;
  const OtherHosts = Hosts.filter((host) => host !== origin.Host && !host.startsWith('*.'));
  // A passthrough route gets all TLS connections of its host name, and nothing else.
  const rivals = isPassthrough(route) ? [] : neighbors.filter((other) => !isPassthrough(other));
  const nested = rivals.filter(
    (other) =>
      other.Path !== route.Path && isBelow(other.Path, route.Path) && other.Hosts.some((host) => Hosts.includes(host)),
  );
  const OtherPaths = [...new Set(nested.map(({ Path }) => Path))].slice(0, MAX_OTHER_PATHS);
  return {
    ...origin,
    Path: route.Path.slice(StripPrefix?.length) || '/',
    ...(StripPrefix !== undefined && { Prefix: StripPrefix }),
    ...(OtherHosts.length > 0 && { OtherHosts }),
    ...(Redirect && { Redirect }),
    ...(OtherPaths.length > 0 && { OtherPaths }),
    ...(isPassthrough(route) && { UsesTls: true }),
  };
}

/** Returns the address of a request as a visitor would write it, such as `shop.example.com/api`. */
export function formatRouteRequest(request: RouteRequest): string {
  const { Host, PublishedPort } = request;
  return PublishedPort === undefined ? Host + publicPath(request) : `/ on port ${PublishedPort}`;
}

/** Returns the URL of a request as the task knows it, which is the base of its redirects. */
export function urlOfRouteRequest(request: RouteRequest): URL {
  const { Scheme, Host, Port, PublishedPort } = request;
  return new URL(`${Scheme}://${Host}${PublishedPort === undefined ? '' : `:${Port}`}${publicPath(request)}`);
}

/**
 * Returns the URL with which a browser arrives at the same task after a redirect, or `undefined` if the redirect leads
 * elsewhere. That includes the proxy's own redirects, because they can form a loop with those of the application.
 *
 * @param location The untrusted value of the header `Location` in the response to `from`.
 */
export function followWithinRoute(request: RouteRequest, from: URL, location: string): URL | undefined {
  const { Host, Scheme, Redirect, OtherHosts = [], OtherPaths = [] } = request;
  const url = URL.parse(location, from.href);
  if (url === null || url.port !== from.port) return undefined;
  if (url.protocol === 'http:') url.protocol = Scheme;
  if (Redirect?.From.includes(url.hostname)) url.hostname = Redirect.To;
  const isSameSite = url.protocol === from.protocol && [Host, ...OtherHosts].includes(url.hostname);
  const contains = (path: string) => isBelow(url.pathname, path);
  return isSameSite && contains(publicPath(request)) && !OtherPaths.some(contains) ? url : undefined;
}

/** Returns the path and the query that the task receives for a URL within a route. `URL` has escaped spaces and line breaks. */
export function taskPathOf({ Prefix }: RouteRequest, { pathname, search }: URL): string {
  return (pathname.slice(Prefix?.length) || '/') + search;
}

function publicPath({ Prefix, Path }: RouteRequest): string {
  return Prefix === undefined ? Path : Prefix + Path.replace(/\/$/, '');
}

/** Reports whether a path is that of a route, or lies below it. */
function isBelow(path: string, routePath: string): boolean {
  return routePath === '/' || path === routePath || path.startsWith(`${routePath}/`);
}
