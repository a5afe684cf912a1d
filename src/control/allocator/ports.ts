import type { PortConfig, Service } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import type { PortBooks } from './port-state.ts';

/** The ports that a service publishes with their numbers, or why it can't have them. */
export type PublishedPorts = { readonly ports: readonly PortConfig[] } | { readonly waiting: string };

/**
 * The published ports of a service: fixed ones as they are; a dynamic one keeps the number it had, as long as its name, protocol and
 * target stay, or gets the next free one. Host ports are the nodes'.
 */
export function publishedPorts(view: View, service: Service, books: PortBooks): PublishedPorts {
  const wanted = service.Spec.EndpointSpec?.Ports ?? [];
  const kept = [...(service.Endpoint?.Ports ?? [])];
  const chosen: PortConfig[] = [];
  const ports: PortConfig[] = [];
  const wait = (waiting: string) => {
    for (const { Protocol: protocol = 'tcp', PublishedPort = 0 } of chosen) books.unchoose(protocol, PublishedPort);
    return { waiting };
  };
  for (const port of wanted) {
    if (port.PublishMode === 'host') {
      ports.push(port);
    } else if ((port.PublishedPort ?? 0) !== 0) {
      const owner = books.ownerOf(port);
      if (owner !== undefined && owner !== service.ID) {
        const name = view.get('service', owner)?.Spec.Name ?? owner;
        return wait(`port ${port.PublishedPort}/${port.Protocol ?? 'tcp'} is published by service ${name}`);
      }
      ports.push(port);
    } else {
      const before = kept.findIndex((one) => isSamePort(one, port));
      const earlier = before < 0 ? undefined : kept.splice(before, 1)[0]?.PublishedPort;
      const number = earlier ?? books.choose(port.Protocol ?? 'tcp');
      if (number === undefined) return wait(`all ports that the cluster may choose for ${port.Protocol} are taken`);
      const published = { ...port, PublishedPort: number };
      if (earlier === undefined) chosen.push(published);
      ports.push(published);
    }
  }
  // Noted by `hold` from here on.
  for (const { Protocol: protocol = 'tcp', PublishedPort = 0 } of chosen) books.unchoose(protocol, PublishedPort);
  return { ports };
}

function isSamePort(had: PortConfig, wanted: PortConfig): boolean {
  return (
    (had.PublishedPort ?? 0) !== 0 &&
    had.PublishMode !== 'host' &&
    (had.Name ?? '') === (wanted.Name ?? '') &&
    (had.Protocol ?? 'tcp') === (wanted.Protocol ?? 'tcp') &&
    had.TargetPort === wanted.TargetPort
  );
}
