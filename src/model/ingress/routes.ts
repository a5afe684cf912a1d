import { STACK_LABEL } from '../access/grant.ts';
import { isDnsLabel } from '../address/host-name.ts';
import { modelError } from '../errors.ts';
import { routeProtocols } from '../labels/ingress-labels.ts';
import {
  type ForwardAuth,
  isValidForwardAuth,
  isValidHeader,
  isValidRateLimit,
  type RateLimit,
  type ResponseHeader,
} from '../labels/ingress-option-types.ts';
import {
  addressListType,
  type CertificateSource,
  exactHostListType,
  hostListType,
  pathPrefixType,
  portType,
  routeTimeoutType,
  routeWaitType,
  secretNameOf,
} from '../labels/ingress-value-types.ts';
import { type Labels, labelGroups, labelInGroup, labelValue } from '../labels/lookup.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { ACME_CHALLENGE_PATH } from './settings.ts';

export const MAX_ROUTES_PER_SERVICE = 20;

export const DEFAULT_ROUTE_WAIT_MS = 30_000;

/** How long an old task gets for its requests in progress once its replacement serves, unless its grace period is longer. */
export const REQUEST_FINISH_MS = 60_000;

/** How long the proxies ask the last task of a version for the assets that the other version lacks, after it has left. */
export const LAST_TASK_ASSETS_MS = 3_000;

/**
 * The path of a passthrough route. Its host name and this path stand for all TLS connections to that name, so another route can
 * have the plain HTTP of `/`.
 */
export const NO_PATH = '';

/** The parsed `ruche.http` labels of one group. */
export interface HttpRoute {
  /** The group name, or an empty string for the labels without one. */
  readonly Name: string;
  /** All host names that the route claims, including those that it redirects. */
  readonly Hosts: readonly string[];
  /** `/`, or a prefix without a trailing slash. It is `NO_PATH` exactly if `Tls` is `passthrough`. */
  readonly Path: string;
  /** The port of the tasks. */
  readonly Port: number;
  readonly Protocol: (typeof routeProtocols)[number];
  /** With `default`, the cluster's settings select the source. */
  readonly Tls: CertificateSource | 'default' | 'passthrough' | 'off';
  readonly Sticky: boolean;
  readonly TimeoutMs: number;
  /** The admitted clients in CIDR notation. If it is empty, all clients are admitted. */
  readonly Allow: readonly string[];
  readonly Redirect?: { readonly From: readonly string[]; readonly To: string };
  /** What to remove from each path. It is shorter than `Path` if a transfer retains only a part of the route. */
  readonly StripPrefix?: string;
  /** The name of the secret with the password file. */
  readonly BasicAuth?: string;
  readonly Maintenance?: boolean;
  /** If it is absent, only CSS, JavaScript and SVG are compressed. */
  readonly Compress?: boolean;
  readonly Headers?: readonly ResponseHeader[];
  readonly MaxBodyBytes?: number;
  readonly RateLimit?: RateLimit;
  readonly ForwardAuth?: ForwardAuth;
  /** How long a request waits for a task during a planned change. If it is absent, `DEFAULT_ROUTE_WAIT_MS` applies. */
  readonly WaitMs?: number;
}

/** Whether the proxy sends a route's TLS connections to its tasks unopened. */
export const isPassthrough = ({ Tls }: HttpRoute): boolean => Tls === 'passthrough';

/** Whether the proxy opens a route's TLS, for which the cluster provides a certificate. */
export const needsCertificate = ({ Tls }: HttpRoute): boolean => Tls !== 'off' && Tls !== 'passthrough';

/** Whether a host name has routes, and none of them can make the cluster order a certificate for it. */
export function leavesChallengesToService(routesOfHost: readonly HttpRoute[]): boolean {
  return routesOfHost.length > 0 && routesOfHost.every(({ Tls }) => Tls !== 'acme' && Tls !== 'default');
}

/** The labels that keep visitors out of a route, each with its name in messages. */
export const ROUTE_GUARDS = {
  'ruche.http.basic-auth': 'password',
  'ruche.http.forward-auth': 'forward authentication',
  'ruche.http.allow': 'allowlist',
} as const;

export type GuardLabel = keyof typeof ROUTE_GUARDS;

export function guardsOf({ BasicAuth, ForwardAuth, Allow }: HttpRoute): GuardLabel[] {
  const guards: GuardLabel[] = [];
  if (BasicAuth !== undefined) guards.push('ruche.http.basic-auth');
  if (ForwardAuth !== undefined) guards.push('ruche.http.forward-auth');
  if (Allow.length > 0) guards.push('ruche.http.allow');
  return guards;
}

const NO_ROUTES: readonly HttpRoute[] = [];
const parsedRoutes = new WeakMap<Labels, readonly HttpRoute[]>();

/** Returns the routes that a service's labels define. The result is cached, because stored labels never change. */
export function httpRoutes(labels: Labels | undefined): readonly HttpRoute[] {
  if (labels === undefined) return NO_ROUTES;
  const cached = parsedRoutes.get(labels);
  if (cached !== undefined) return cached;
  const routes = labelGroups(labels, 'ruche.http').flatMap((group) => parseRoute({ Labels: labels }, group) ?? []);
  parsedRoutes.set(labels, routes);
  return routes;
}

const routesByHost = new WeakMap<readonly HttpRoute[], ReadonlyMap<string, readonly HttpRoute[]>>();

/** Returns the routes of a service that have a host name. The cost does not depend on its other routes. */
export function routesOfHost(labels: Labels | undefined, host: string): readonly HttpRoute[] {
  const routes = httpRoutes(labels);
  const cached = routesByHost.get(routes);
  if (cached !== undefined) return cached.get(host) ?? NO_ROUTES;
  const index = new Map<string, HttpRoute[]>();
  for (const route of routes) for (const name of route.Hosts) index.set(name, [...(index.get(name) ?? []), route]);
  routesByHost.set(routes, index);
  return index.get(host) ?? NO_ROUTES;
}

/** Whether a service has a route. Its tasks then join the ingress network, through which the proxies reach them. */
export function hasHttpRoutes(labels: Labels | undefined): boolean {
  return httpRoutes(labels).length > 0;
}

/** Returns the names of the secrets from which a service's routes take their certificates and passwords. */
export function routeSecretNames({ Labels }: Pick<ServiceSpec, 'Labels'>): readonly string[] {
  const routes = httpRoutes(Labels);
  return [...new Set([...routes.flatMap(({ Tls }) => secretNameOf(Tls) ?? []), ...passwordSecretNames(routes)])];
}

/** Returns the distinct names of the secrets that have the password files of some routes. */
export function passwordSecretNames(routes: readonly HttpRoute[]): readonly string[] {
  return [...new Set(routes.flatMap(({ BasicAuth }) => BasicAuth ?? []))];
}

function parseRoute(spec: { readonly Labels: Labels }, group: string | undefined): HttpRoute | undefined {
  const Hosts = labelValue(spec, 'ruche.http.host', group);
  const Port = labelValue(spec, 'ruche.http.port', group);
  if (Hosts === undefined || Port === undefined) return undefined;
  const Tls = labelValue(spec, 'ruche.http.tls', group) ?? 'default';
  const Path = Tls === 'passthrough' ? NO_PATH : labelValue(spec, 'ruche.http.path', group);
  const redirected = labelValue(spec, 'ruche.http.redirect-from', group) ?? [];
  const BasicAuth = labelValue(spec, 'ruche.http.basic-auth', group);
  const Compress = labelValue(spec, 'ruche.http.compress', group);
  const Headers = labelValue(spec, 'ruche.http.headers', group);
  const MaxBodyBytes = labelValue(spec, 'ruche.http.max-body', group);
  const RateLimit = labelValue(spec, 'ruche.http.rate-limit', group);
  const ForwardAuth = labelValue(spec, 'ruche.http.forward-auth', group);
  const WaitMs = labelValue(spec, 'ruche.http.wait', group);
  return {
    Name: group ?? '',
    Hosts: [...Hosts, ...redirected],
    Path,
    Port,
    Protocol: labelValue(spec, 'ruche.http.protocol', group),
    Tls,
    Sticky: labelValue(spec, 'ruche.http.sticky', group),
    TimeoutMs: labelValue(spec, 'ruche.http.timeout', group),
    Allow: labelValue(spec, 'ruche.http.allow', group) ?? [],
    ...(redirected.length > 0 && { Redirect: { From: redirected, To: Hosts[0] ?? '' } }),
    ...(labelValue(spec, 'ruche.http.strip-path', group) && { StripPrefix: Path }),
    ...(BasicAuth !== undefined && { BasicAuth }),
    ...(labelValue(spec, 'ruche.http.maintenance', group) && { Maintenance: true }),
    ...(Compress !== undefined && { Compress }),
    ...(Headers !== undefined && { Headers }),
    ...(MaxBodyBytes !== undefined && { MaxBodyBytes }),
    ...(RateLimit !== undefined && { RateLimit }),
    ...(ForwardAuth !== undefined && { ForwardAuth }),
    ...(WaitMs !== undefined && { WaitMs }),
  };
}

/** Whether labels could have produced this route. A node checks this before it writes a route into a configuration. */
export function isValidRoute(route: HttpRoute): boolean {
  const { Name, Hosts, Path, Port, Protocol, TimeoutMs, Allow, Redirect, StripPrefix, BasicAuth } = route;
  const { Headers = [], MaxBodyBytes, RateLimit, ForwardAuth, WaitMs } = route;
  const redirectHosts = Redirect === undefined ? [] : [...Redirect.From, Redirect.To];
  return (
    (Name === '' || isDnsLabel(Name)) &&
    Hosts.every((host) => hostListType.parse(host)?.[0] === host) &&
    (isPassthrough(route) ? NO_PATH : pathPrefixType.parse(Path)) === Path &&
    redirectHosts.every((host) => exactHostListType.parse(host)?.[0] === host) &&
    (StripPrefix === undefined || pathPrefixType.parse(StripPrefix) === StripPrefix) &&
    (BasicAuth === undefined || secretNameOf(`secret:${BasicAuth}`) !== undefined) &&
    Headers.every(isValidHeader) &&
    (MaxBodyBytes === undefined || Number.isSafeInteger(MaxBodyBytes)) &&
    (RateLimit === undefined || isValidRateLimit(RateLimit)) &&
    (ForwardAuth === undefined || isValidForwardAuth(ForwardAuth)) &&
    (WaitMs === undefined || routeWaitType.parse(`${WaitMs}ms`) === WaitMs) &&
    portType.parse(String(Port)) === Port &&
    routeProtocols.includes(Protocol) &&
    routeTimeoutType.parse(`${TimeoutMs}ms`) === TimeoutMs &&
    Allow.every((range) => addressListType.parse(range)?.[0] === range)
  );
}

/** Throws if the routes of a spec are incomplete, repeat each other, or cannot work. Its label values must be valid. */
export function checkHttpRoutes(spec: ServiceSpec): void {
  const groups = labelGroups(spec.Labels, 'ruche.http');
  if (groups.length === 0) return;
  if (groups.length > MAX_ROUTES_PER_SERVICE)
    throw modelError('spec-unusable', { reason: `a service can have at most ${MAX_ROUTES_PER_SERVICE} HTTP routes` });
  for (const group of groups)
    for (const name of ['ruche.http.host', 'ruche.http.port'] as const)
      if (labelValue(spec, name, group) === undefined)
        throw modelError('route-label-missing', { label: labelInGroup(name, group) });
  const seen = new Set<string>();
  for (const { host, path } of hostClaims(spec)) {
    const key = host + path.toLowerCase();
    if (seen.has(key)) throw modelError('route-duplicate', { host, path });
    seen.add(key);
  }
  for (const route of httpRoutes(spec.Labels)) checkRouteOptions(route);
  const networks = [...(spec.TaskTemplate?.Networks ?? []), ...(spec.Networks ?? [])];
  if (networks.some(({ Target }) => Target === 'host'))
    throw modelError('spec-unusable', {
      reason: 'a service on the host network cannot have HTTP routes: remove the network or the ruche.http labels',
    });
}

function checkRouteOptions({ Name, Path, Protocol, Tls, Redirect, StripPrefix, MaxBodyBytes }: HttpRoute): void {
  const group = Name || undefined;
  if (Redirect?.To.startsWith('*.'))
    throw modelError('spec-unusable', {
      reason: `a redirect cannot lead to the wildcard ${Redirect.To}: put its target first in ${labelInGroup('ruche.http.host', group)}`,
    });
  if (StripPrefix === '/')
    throw modelError('spec-unusable', {
      reason: `${labelInGroup('ruche.http.strip-path', group)} has no path to remove: set ${labelInGroup('ruche.http.path', group)}`,
    });
  if (MaxBodyBytes !== undefined && Protocol === 'h2c')
    throw modelError('spec-unusable', {
      reason: `${labelInGroup('ruche.http.max-body', group)} would block the streams of gRPC: remove it, or use the protocol http`,
    });
  if (Tls !== 'off' && `${Path}/`.startsWith(ACME_CHALLENGE_PATH))
    throw modelError('spec-unusable', {
      reason: `the ingress responds to ${ACME_CHALLENGE_PATH} itself if it has the certificate: remove that route, or set ruche.http.tls to off`,
    });
}

/** A stack's use of a host name for one path. The services outside stacks count as one stack, whose name is empty. */
export interface HostClaim {
  readonly host: string;
  readonly path: string;
  readonly stack: string;
}

export function hostClaims({ Labels }: Pick<ServiceSpec, 'Labels'>): readonly HostClaim[] {
  const stack = Labels?.[STACK_LABEL] ?? '';
  return httpRoutes(Labels).flatMap(({ Hosts, Path }) => Hosts.map((host) => ({ host, path: Path, stack })));
}

/** Returns those of `hostClaims` that have a host name. */
export function claimsOfHost({ Labels }: Pick<ServiceSpec, 'Labels'>, host: string): readonly HostClaim[] {
  const stack = Labels?.[STACK_LABEL] ?? '';
  return routesOfHost(Labels, host).map(({ Path }) => ({ host, path: Path, stack }));
}

/**
 * Whether two services cannot make both claims. A host name belongs to one stack, and each of its paths to one service. Paths
 * must differ in more than case, because a route with an allowlist matches its path in any case.
 */
export function claimsConflict(a: HostClaim, b: HostClaim): boolean {
  return a.host === b.host && (a.stack !== b.stack || a.path.toLowerCase() === b.path.toLowerCase());
}
