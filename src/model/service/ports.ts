import { modelError } from '../errors.ts';
import type { ServiceId } from '../ids.ts';
import type { PortConfig, ServiceSpec } from './service-spec.ts';

/** What is asked of another service to find ports that it holds: its wish, and what the allocator gave it. */
export interface PortHolder {
  readonly ID: ServiceId;
  readonly Spec: ServiceSpec;
  readonly Endpoint?: { readonly Ports?: readonly PortConfig[] };
}

/**
 * Refuses a spec whose fixed ports another service holds. Host ports of two services never conflict here: the scheduler keeps them
 * apart. Swarm's `checkPortConflicts`; `others` are all services but the one that the spec is for.
 */
export function checkPortConflicts(spec: ServiceSpec, others: Iterable<PortHolder>): void {
  const wanted = fixedPorts(spec.EndpointSpec?.Ports);
  if (wanted.length === 0) return;
  const ingress = new Map(wanted.filter((port) => port.PublishMode !== 'host').map((port) => [portKey(port), port]));
  const all = new Map(wanted.map((port) => [portKey(port), port]));
  for (const other of others) {
    for (const held of [...fixedPorts(other.Spec.EndpointSpec?.Ports), ...fixedPorts(other.Endpoint?.Ports)]) {
      const isHost = held.PublishMode === 'host';
      const clash = (isHost ? ingress : all).get(portKey(held));
      if (clash === undefined) continue;
      throw modelError('port-in-use', {
        port: clash.PublishedPort ?? 0,
        service: other.Spec.Name ?? '',
        id: other.ID,
        how: isHost ? 'a host-published' : 'an ingress',
      });
    }
  }
}

export function fixedPorts(ports: readonly PortConfig[] | undefined): readonly PortConfig[] {
  return (ports ?? []).filter((port) => (port.PublishedPort ?? 0) !== 0);
}

/** Identifies a published port, for example `tcp/8080`. */
export function portKey({ Protocol = 'tcp', PublishedPort = 0 }: PortConfig): string {
  return `${Protocol}/${PublishedPort}`;
}
