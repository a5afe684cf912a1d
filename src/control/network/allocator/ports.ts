import { type PortConfig, portKey, type Service } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { describeOwner } from './messages.ts';
import type { PortState } from './port-state.ts';

/** A service's published ports with their numbers, or the reason why it must wait. */
export type PublishedPorts = { readonly ports: readonly PortConfig[] } | { readonly waiting: string };

/**
 * Resolves the published ports of a service.
 *
 * Fixed ports and host-mode ports are used as specified. A dynamic port keeps its number while its name, protocol and
 * target port are unchanged, and otherwise gets the next free number.
 */
export function publishedPorts(view: View, service: Service, state: PortState): PublishedPorts {
  const requested = service.Spec.EndpointSpec?.Ports ?? [];
  // A dynamic port must not get a number that another port of this service requests.
  const fixed = new Set(requested.map(portKey));
  const existingPorts = (service.Endpoint?.Ports ?? []).filter((port) => !fixed.has(portKey(port)));
  const chosen: PortConfig[] = [];
  const ports: PortConfig[] = [];
  const wait = (waiting: string) => {
    for (const { Protocol: protocol = 'tcp', PublishedPort = 0 } of chosen) state.deallocate(protocol, PublishedPort);
    return { waiting };
  };
  const allocate = (port: PortConfig): number | undefined => {
    for (;;) {
      const PublishedPort = state.allocate(port.Protocol ?? 'tcp');
      if (PublishedPort === undefined) return undefined;
      chosen.push({ ...port, PublishedPort });
      if (!fixed.has(portKey({ ...port, PublishedPort }))) return PublishedPort;
    }
  };
  for (const port of requested) {
    if (port.PublishMode === 'host') {
      ports.push(port);
    } else if ((port.PublishedPort ?? 0) !== 0) {
      const owner = state.ownerOf(port);
      if (owner !== undefined && owner !== service.ID) {
        const publisher = describeOwner('service', view.get('service', owner)?.Spec, service.Spec);
        return wait(`port ${port.PublishedPort}/${port.Protocol ?? 'tcp'} is published by ${publisher}`);
      }
      ports.push(port);
    } else {
      const index = existingPorts.findIndex((existing) => isSamePort(existing, port));
      const previous = index < 0 ? undefined : existingPorts.splice(index, 1)[0]?.PublishedPort;
      const number = previous ?? allocate(port);
      if (number === undefined) return wait(`all dynamic ${port.Protocol} ports are in use`);
      ports.push({ ...port, PublishedPort: number });
    }
  }
  // The caller claims these ports again with `setOwned`.
  for (const { Protocol: protocol = 'tcp', PublishedPort = 0 } of chosen) state.deallocate(protocol, PublishedPort);
  return { ports };
}

function isSamePort(existing: PortConfig, requested: PortConfig): boolean {
  return (
    (existing.PublishedPort ?? 0) !== 0 &&
    existing.PublishMode !== 'host' &&
    (existing.Name ?? '') === (requested.Name ?? '') &&
    (existing.Protocol ?? 'tcp') === (requested.Protocol ?? 'tcp') &&
    existing.TargetPort === requested.TargetPort
  );
}
