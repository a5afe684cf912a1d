import { compareText } from '../../../base/index.ts';
import {
  ACME_ACCOUNT_ID,
  type CertificateFailure,
  type CertificateSource,
  COMMAND,
  certificateFailureId,
  certificateId,
  type HostCertificate,
  type HttpRoute,
  httpRoutes,
  INGRESS_CA_ID,
  isInZone,
  isPrivateName,
  LETS_ENCRYPT_DIRECTORY,
  labelValue,
  needsCertificate,
  parsePasswordFile,
  passwordSecretNames,
  routeSecretNames,
  routesOfHost,
  type Secret,
  type ServiceId,
  type ServiceSpec,
  type SwarmSpec,
  secretNameOf,
} from '../../../model/index.ts';
import type { Precondition, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';

/** The certificate that the routes of a host name call for, and how far the cluster is with it. */
export interface DesiredCertificate {
  readonly source: CertificateSource;
  /** The sources that other routes of the host name name, and that are ignored. */
  readonly overruled: readonly CertificateSource[];
  /** See `HostCertificate`. It is `undefined` if the secret does not exist. */
  readonly origin: string | undefined;
  /** The stored certificate. It may have another origin, because it is served until its successor exists. */
  readonly served: HostCertificate['Spec'] | undefined;
  /** The stored certificate, if it has this origin. */
  readonly current: HostCertificate['Spec'] | undefined;
  /** The last failure with this origin, unless an attempt has succeeded since. */
  readonly failure: CertificateFailure['Spec'] | undefined;
}

/** Returns `undefined` if no route of the host name needs a certificate. */
export function desiredCertificate(view: View, host: string): DesiredCertificate | undefined {
  const routes = [...view.find('service', 'host', host)].flatMap(({ Spec, Internal }) => {
    const retained = Internal.RouteTransfer?.Retained.filter(
      (route) => needsCertificate(route) && route.Hosts.includes(host),
    );
    return [...tlsRoutes([Spec], host), ...(retained ?? [])];
  });
  if (routes.length === 0) return undefined;
  const [source = defaultSource(view, host), ...overruled] = namedSources(routes);
  const origin = originOf(view, source);
  const stored = view.get('certificate', certificateId(host))?.Spec;
  const failure = view.get('certificateFailure', certificateFailureId(host, source))?.Spec;
  return {
    source,
    overruled,
    origin,
    served: stored,
    current: stored?.Origin === origin ? stored : undefined,
    failure: failure?.Origin === origin ? failure : undefined,
  };
}

function tlsRoutes(specs: readonly ServiceSpec[], host: string): readonly HttpRoute[] {
  return specs.flatMap(({ Labels }) => routesOfHost(Labels, host)).filter(needsCertificate);
}

/**
 * Returns the sources that the routes of one host name select. The first one applies, and it is that of the shortest path.
 * A conflict is not an error, because the services of a stack change their source one after the other.
 */
function namedSources(routes: readonly HttpRoute[]): readonly CertificateSource[] {
  const sorted = routes
    .filter(({ Tls }) => Tls !== 'default')
    .sort((a, b) => a.Path.length - b.Path.length || compareText(a.Path, b.Path));
  return [
    ...new Set(sorted.flatMap(({ Tls }) => (Tls === 'off' || Tls === 'passthrough' || Tls === 'default' ? [] : [Tls]))),
  ];
}

function defaultSource(view: View, host: string): 'acme' | 'internal' {
  const source = labelValue(view.cluster()?.Spec ?? {}, 'ruche.ingress.default-tls');
  return source === 'acme' && canUseAcme(view, host) ? 'acme' : 'internal';
}

/** A private CA may validate private names, but no CA validates a wildcard over HTTP. */
function canUseAcme(view: View, host: string): boolean {
  if (lacksDnsChallenge(view, host)) return false;
  return acmeDirectory(view) !== LETS_ENCRYPT_DIRECTORY || !isPrivateName(host);
}

/** Whether a host name is a wildcard for which the cluster has no DNS server that it is known to control. */
function lacksDnsChallenge(view: View, host: string): boolean {
  if (!host.startsWith('*.') || hasDnsProvider(view)) return false;
  const zone = zoneName(view.cluster()?.Spec);
  return zone === undefined || !isInZone(host, zone);
}

/** The zone also counts while the ingress is disabled, so that its wildcards keep their certificates. */
const zoneName = (spec: SwarmSpec | undefined) => labelValue(spec ?? {}, 'ruche.ingress.dns-zone');

/**
 * Returns the zone that responds to the DNS-01 challenges of a wildcard, unless the DNS provider does. For a wildcard outside
 * the zone, the user must point its challenge there with a CNAME record.
 */
export function challengeZone(view: View, host: string): string | undefined {
  const zone = zoneName(view.cluster()?.Spec);
  if (zone === undefined || !host.startsWith('*.')) return undefined;
  return isInZone(host, zone) || !hasDnsProvider(view) ? zone : undefined;
}

/** Yields the wildcards that have a certificate from ACME, and need its renewal. */
export function* acmeWildcards(view: View): Iterable<string> {
  for (const { Spec } of view.list('certificate')) {
    const isAcmeWildcard = Spec.Source === 'acme' && Spec.Host.startsWith('*.');
    if (isAcmeWildcard && desiredCertificate(view, Spec.Host)?.source === 'acme') yield Spec.Host;
  }
}

/** Throws `wildcard-needs-dns` if a new swarm spec drops the zone that renews the certificate of a wildcard. */
export function checkZoneUnused(view: View, spec: SwarmSpec): void {
  const [before, after] = [zoneName(view.cluster()?.Spec), zoneName(spec)];
  if (before === undefined || before === after || hasDnsProvider(view)) return;
  for (const host of acmeWildcards(view))
    if (after === undefined || !isInZone(host, after)) throw controlError('wildcard-needs-dns', { host });
}

function hasDnsProvider(view: View): boolean {
  return view.get('acmeAccount', ACME_ACCOUNT_ID)?.Internal.DNSProvider !== undefined;
}

/** Throws `wildcard-needs-dns` if a spec requests an ACME certificate that the cluster cannot order. */
export function checkAcmeWildcards(view: View, { Labels }: ServiceSpec): void {
  const hosts = httpRoutes(Labels).flatMap(({ Hosts, Tls }) => (Tls === 'acme' ? Hosts : []));
  const host = hosts.find((name) => name.startsWith('*.'));
  const canOrder = hasDnsProvider(view) || zoneName(view.cluster()?.Spec) !== undefined;
  if (host !== undefined && !canOrder) throw controlError('wildcard-needs-dns', { host });
}

function acmeDirectory(view: View): string {
  return labelValue(view.cluster()?.Spec ?? {}, 'ruche.ingress.acme-directory');
}

function originOf(view: View, source: CertificateSource): string | undefined {
  if (source === 'internal') return INGRESS_CA_ID;
  if (source === 'acme') return acmeDirectory(view);
  return findRouteSecret(view, secretNameOf(source) ?? '')?.ID;
}

/** The index ignores case, but privileges do not, so only the exact name matches. */
export function findRouteSecret(view: View, name: string): Secret | undefined {
  return view.byName('secret', name).find(({ Spec }) => Spec.Name === name);
}

/**
 * Returns the preconditions that keep the secrets of a spec's routes in place until the commit.
 *
 * @throws {RucheError} `route-secret-missing` or `password-file-invalid`
 */
export function routeSecretPreconditions(view: View, spec: ServiceSpec): readonly Precondition[] {
  const passwordFiles = passwordSecretNames(httpRoutes(spec.Labels));
  return routeSecretNames(spec).map((name) => {
    const secret = findRouteSecret(view, name);
    if (secret === undefined) throw controlError('route-secret-missing', { name });
    if (passwordFiles.includes(name)) checkPasswordFile(secret);
    return { kind: 'exists', table: 'secret', id: secret.ID };
  });
}

function checkPasswordFile({ Spec, Internal }: Secret): void {
  const problem = Spec.Templating ? 'it is a template' : parsePasswordFile(Internal.Data ?? '').problem;
  if (problem !== undefined) throw controlError('password-file-invalid', { name: Spec.Name ?? '', problem });
}

export function describeOverruled(source: CertificateSource, overruled: readonly CertificateSource[]): string {
  return `its routes name several certificates, so ${source} is used instead of ${overruled.join(' and ')}: set ruche.http.tls to one value`;
}

/** Returns a warning for each host name of a spec that would not get the certificate that its user expects. */
export function certificateWarnings(view: View, spec: ServiceSpec, serviceId: ServiceId): readonly string[] {
  const hosts = new Set(httpRoutes(spec.Labels).flatMap((route) => (needsCertificate(route) ? route.Hosts : [])));
  const prefersAcme = labelValue(view.cluster()?.Spec ?? {}, 'ruche.ingress.default-tls') === 'acme';
  return [...hosts].flatMap((host) => {
    const others = [...view.find('service', 'host', host)].filter(({ ID }) => ID !== serviceId);
    const [source, ...overruled] = namedSources(tlsRoutes([spec, ...others.map(({ Spec }) => Spec)], host));
    if (source !== undefined) return overruled.length > 0 ? `${host}: ${describeOverruled(source, overruled)}` : [];
    if (!prefersAcme || canUseAcme(view, host)) return [];
    const alternative = lacksDnsChallenge(view, host) ? `, or run "${COMMAND.ingressEnable} --dns-provider"` : '';
    return `${host} gets a certificate from the internal CA, which browsers do not trust, because ACME cannot validate this name: set ruche.http.tls to internal or secret:NAME${alternative}`;
  });
}
