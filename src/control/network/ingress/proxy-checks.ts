import type { RucheError } from '../../../base/index.ts';
import {
  advise,
  DNS_PORT,
  type Explanation,
  hasHttpRoutes,
  httpRoutes,
  type PortConfig,
  portKey,
  proxySettings,
  type ServiceSpec,
  type SwarmSpec,
} from '../../../model/index.ts';
import type { Precondition, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { unchanged } from '../../runtime/writes.ts';

/** The ports that the key `domain` of `x-ruche` takes over. */
const DOMAIN_PORTS = [80, 443];

function proxyPorts(spec: SwarmSpec | undefined): readonly number[] {
  const settings = proxySettings(spec);
  return settings === undefined ? [] : [settings.HttpPort, settings.HttpsPort];
}

function publishedTcpPorts({ EndpointSpec }: ServiceSpec): readonly number[] {
  return (EndpointSpec?.Ports ?? []).flatMap(({ Protocol = 'tcp', PublishedPort = 0 }) =>
    Protocol === 'tcp' && PublishedPort !== 0 ? [PublishedPort] : [],
  );
}

const hasZone = (spec: SwarmSpec | undefined) => proxySettings(spec)?.ZoneName !== undefined;

/** A published port would take the queries away from the name servers. */
function publishesDnsPort({ EndpointSpec }: ServiceSpec): boolean {
  return (EndpointSpec?.Ports ?? []).some(({ PublishedPort }) => PublishedPort === DNS_PORT);
}

/** Returns an error if a service would publish a port on which the proxy listens. */
export function findProxyPortConflict(view: View, spec: ServiceSpec, isDeployment = false): RucheError | undefined {
  if (publishesDnsPort(spec) && hasZone(view.cluster()?.Spec))
    return controlError('dns-port-conflict', { service: spec.Name ?? '' });
  const reserved = proxyPorts(view.cluster()?.Spec);
  const port = publishedTcpPorts(spec).find((published) => reserved.includes(published));
  if (port === undefined) return undefined;
  return controlError('port-used-by-ingress', { port, canUseDomain: isDeployment && DOMAIN_PORTS.includes(port) });
}

/**
 * Returns the preconditions that keep the result of `findProxyPortConflict` valid until the commit. The ports of the current
 * spec need none, because `checkProxyPortsFree` sees them.
 */
export function proxyPortPreconditions(
  view: View,
  spec: ServiceSpec,
  current: ServiceSpec = {},
): readonly Precondition[] {
  const cluster = view.cluster();
  const published = new Set(publishedTcpPorts(current));
  const addsPort = publishedTcpPorts(spec).some((port) => !published.has(port));
  const addsDnsPort = publishesDnsPort(spec) && !publishesDnsPort(current);
  return cluster !== undefined && (addsPort || addsDnsPort) ? [unchanged('cluster', cluster)] : [];
}

/**
 * Checks the ports that a new swarm spec adds for the proxy. Returns the preconditions that keep them free.
 *
 * @throws {RucheError} `ingress-port-published` or `dns-port-conflict` if a service publishes one of them.
 */
export function checkProxyPortsFree(view: View, spec: SwarmSpec): readonly Precondition[] {
  const current = proxyPorts(view.cluster()?.Spec);
  const added = proxyPorts(spec).filter((port) => !current.includes(port));
  const reserve = (port: PortConfig, conflict: (service: string) => Error): Precondition => {
    const key = portKey(port);
    const [service] = view.find('service', 'port', key);
    if (service !== undefined) throw conflict(service.Spec.Name ?? '');
    return { kind: 'portFree', table: 'service', port: key, mode: 'ingress' };
  };
  const dnsProtocols = hasZone(spec) && !hasZone(view.cluster()?.Spec) ? (['udp', 'tcp'] as const) : [];
  return [
    ...added.map((port) =>
      reserve({ PublishedPort: port }, (service) => controlError('ingress-port-published', { port, service })),
    ),
    ...dnsProtocols.map((Protocol) =>
      reserve({ Protocol, PublishedPort: DNS_PORT }, (service) => controlError('dns-port-conflict', { service })),
    ),
  ];
}

/** Returns a warning if no proxy serves the routes of a spec. */
export function disabledIngressWarnings(view: View, spec: ServiceSpec): readonly Explanation[] {
  if (!hasHttpRoutes(spec.Labels) || proxySettings(view.cluster()?.Spec) !== undefined) return [];
  return [
    advise`the HTTP routes of this service are not served until an administrator runs "${{ Kind: 'enable-ingress' }}"`,
  ];
}

/** Returns a warning if clients would send passwords unencrypted. */
export function routeWarnings(view: View, spec: ServiceSpec): readonly string[] {
  if (!hasHttpRoutes(spec.Labels)) return [];
  const settings = proxySettings(view.cluster()?.Spec);
  // A trusted proxy may terminate TLS.
  if (settings === undefined || settings.TrustedProxies.length > 0) return [];
  const warnings = httpRoutes(spec.Labels)
    .filter(({ BasicAuth, Tls }) => BasicAuth !== undefined && Tls === 'off')
    .map(({ Hosts }) => `the passwords for ${Hosts[0]} are sent unencrypted, because ruche.http.tls is off`);
  return [...new Set(warnings)];
}
