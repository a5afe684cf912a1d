import { hasHttpRoutes, portKey, proxySettings, type ServiceSpec, type SwarmSpec } from '../../model/index.ts';
import type { Precondition, View } from '../../store/index.ts';
import { controlError } from '../errors.ts';

function proxyPorts(spec: SwarmSpec | undefined): readonly number[] {
  const settings = proxySettings(spec);
  return settings === undefined ? [] : [settings.HttpPort, settings.HttpsPort];
}

/** Throws if a service would publish a port on which the proxy listens. */
export function checkPublishedPorts(view: View, { EndpointSpec }: ServiceSpec): void {
  const reserved = proxyPorts(view.cluster()?.Spec);
  for (const { Protocol = 'tcp', PublishedPort: port = 0 } of EndpointSpec?.Ports ?? [])
    if (Protocol === 'tcp' && reserved.includes(port)) throw controlError('port-used-by-ingress', { port });
}

/**
 * Checks the ports that a new swarm spec adds for the proxy. Returns the preconditions that keep them free.
 *
 * @throws {RucheError} `ingress-port-published` if a service publishes one of them.
 */
export function checkProxyPortsFree(view: View, spec: SwarmSpec): readonly Precondition[] {
  const current = proxyPorts(view.cluster()?.Spec);
  const added = proxyPorts(spec).filter((port) => !current.includes(port));
  return added.map((port) => {
    const key = portKey({ PublishedPort: port });
    const [service] = view.find('service', 'port', key);
    if (service !== undefined) throw controlError('ingress-port-published', { port, service: service.Spec.Name ?? '' });
    return { kind: 'portFree', table: 'service', port: key, mode: 'ingress' };
  });
}

/** Returns a warning if no proxy serves the routes of a spec. */
export function routeWarnings(view: View, spec: ServiceSpec): readonly string[] {
  if (!hasHttpRoutes(spec.Labels) || proxySettings(view.cluster()?.Spec) !== undefined) return [];
  return ['the HTTP routes of this service are not served until an administrator runs "ruche ingress enable"'];
}
