import { modelError } from '../errors.ts';
import type { ServiceId } from '../ids.ts';
import type { PortConfig, ServiceSpec } from './service-spec.ts';

/** The fields of a service that determine which ports it uses: its spec and the ports that were allocated to it. */
export interface PortOwner {
  readonly ID: ServiceId;
  readonly Spec: ServiceSpec;
  readonly Endpoint?: { readonly Ports?: readonly PortConfig[] };
}

/**
 * Throws if another service uses one of the spec's fixed ports, like SwarmKit's `checkPortConflicts`. Two host-mode
 * ports never conflict here, because the scheduler places their tasks on different nodes. `others` must not include the
 * spec's own service.
 */
export function checkPortConflicts(spec: ServiceSpec, others: Iterable<PortOwner>): void {
  const requested = fixedPorts(spec.EndpointSpec?.Ports);
  if (requested.length === 0) return;
  const ingress = new Map(requested.filter((port) => port.PublishMode !== 'host').map((port) => [portKey(port), port]));
  const all = new Map(requested.map((port) => [portKey(port), port]));
  for (const other of others) {
    for (const used of [...fixedPorts(other.Spec.EndpointSpec?.Ports), ...fixedPorts(other.Endpoint?.Ports)]) {
      const isHost = used.PublishMode === 'host';
      const conflict = (isHost ? ingress : all).get(portKey(used));
      if (conflict === undefined) continue;
      throw modelError('port-in-use', {
        port: conflict.PublishedPort ?? 0,
        service: other.Spec.Name ?? '',
        id: other.ID,
        publishMode: isHost ? 'a host-published' : 'an ingress',
      });
    }
  }
}

/** Returns the ports that have a published port number. */
export function fixedPorts(ports: readonly PortConfig[] | undefined): readonly PortConfig[] {
  return (ports ?? []).filter((port) => (port.PublishedPort ?? 0) !== 0);
}

/** Identifies a published port, for example `tcp/8080`. */
export function portKey({ Protocol = 'tcp', PublishedPort = 0 }: PortConfig): string {
  return `${Protocol}/${PublishedPort}`;
}

export function hasFixedHostPort({ EndpointSpec }: ServiceSpec): boolean {
  return (EndpointSpec?.Ports ?? []).some(
    ({ PublishMode, PublishedPort = 0 }) => PublishMode === 'host' && PublishedPort !== 0,
  );
}
