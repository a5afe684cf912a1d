import {
  COMPOSE_PROJECT_LABEL,
  COMPOSE_SERVICE_LABEL,
  CONTAINER_NAME_LABEL,
  EXPOSED_PORTS_LABEL,
  isContainerAlias,
  MAX_EXPOSED_PORTS,
  parentStackOf,
  type TaskSpec,
} from '../../model/index.ts';
import type { ComposeService } from '../load/schema.ts';
import { cut } from '../records.ts';
import type { Place } from './context.ts';

/** Returns the container labels with which a program on the API socket sees a service as it does under Compose. */
export function discoveryLabels(
  key: string,
  service: ComposeService,
  networks: NonNullable<TaskSpec['Networks']>,
  place: Place,
): Record<string, string> {
  // Without these two, Traefik takes two tasks of a service for two services, and drops the router that both define.
  const labels: Record<string, string> = {
    [COMPOSE_PROJECT_LABEL]: place.translation.model.name,
    [COMPOSE_SERVICE_LABEL]: key,
    ...exposedPortsLabel(service),
  };

  // A task that publishes a port is on the ingress network too, and Traefik would choose between the two at random.
  const isForTraefik = Object.keys(service.labels ?? {}).some((label) => /^traefik\.(http|tcp|udp)\./.test(label));
  if (isForTraefik && service.ports !== undefined && networks.length === 1)
    labels['traefik.docker.network'] = networks[0]?.Target ?? '';

  const { container_name: name } = service;
  // With this name, a preview would attract the commands that a program on the API socket means for its stack.
  const isPreview = parentStackOf(place.translation.model.name) !== undefined;
  if (name === undefined || isPreview) return labels;
  if (isContainerAlias(name)) return { ...labels, [CONTAINER_NAME_LABEL]: name };
  place.key('container_name').warn('The API socket does not find a task by a name that has a dot or looks like an ID.');
  return labels;
}

/** Returns the label with the ports in the keys `expose` and `ports`, if there are any. */
export function exposedPortsLabel(service: ComposeService): Record<string, string> {
  const ports = exposedPorts(service);
  return ports.length === 0 ? {} : { [EXPOSED_PORTS_LABEL]: ports.join(',') };
}

/** Proxies use the lowest port, so the first one of a range in `expose` is enough. */
function exposedPorts({ expose = [], ports = [] }: ComposeService): string[] {
  const exposed = expose.map((entry) => {
    const [range, protocol = 'tcp'] = cut(entry, '/');
    return { target: Number.parseInt(range, 10), protocol };
  });
  const sorted = [...exposed, ...ports].sort((a, b) => (a.target ?? 0) - (b.target ?? 0));
  return [...new Set(sorted.map(({ target, protocol }) => `${target}/${protocol.toLowerCase()}`))].slice(
    0,
    MAX_EXPOSED_PORTS,
  );
}
