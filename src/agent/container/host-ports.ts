import type { ContainerCreate, ContainerInspect } from '../../engine/index.ts';
import {
  type PortConfig,
  portKey,
  publishAddressesOf,
  TASK_ID_LABEL,
  type TaskTemplate,
  yieldsPorts,
} from '../../model/index.ts';
import { MAX_STATUS_PORTS } from '../../rpc/index.ts';
import type { HostPortBinding } from '../dependencies.ts';

/** The values that an engine reports for a port that is published on all addresses. */
const ALL_ADDRESSES: readonly string[] = ['', '0.0.0.0', '::'];

/**
 * Returns a binding for each address of each host-mode port. Ingress ports are handled by the routing mesh.
 *
 * @param reported The ports in the task's status. A port without a number in the spec keeps the one that it got there.
 *   The status has no addresses, so those always come from the spec.
 */
export function hostPorts(
  template: Pick<TaskTemplate, 'Spec' | 'EndpointSpec' | 'ServiceLabels'> | undefined,
  reported: readonly PortConfig[] = [],
): readonly HostPortBinding[] {
  const ports = (template?.EndpointSpec?.Ports ?? []).filter(({ PublishMode }) => PublishMode === 'host');
  const addressesOf = publishAddressesOf(template?.Spec.ContainerSpec);
  const fixed = new Set(ports.map(portKey));
  const chosen = Map.groupBy(
    reported.filter((port) => !fixed.has(portKey(port))),
    targetKey,
  );
  const withNumber = (binding: HostPortBinding): HostPortBinding => {
    const PublishedPort = binding.PublishedPort || chosen.get(targetKey(binding))?.shift()?.PublishedPort;
    return PublishedPort === undefined ? binding : { ...binding, PublishedPort };
  };
  return ports
    .flatMap((port): readonly HostPortBinding[] => {
      const addresses = addressesOf(port);
      return addresses.length === 0 ? [port] : addresses.map((HostIp) => ({ ...port, HostIp }));
    })
    .map(withNumber)
    .map((binding) => (yieldsPorts(template?.ServiceLabels) ? { ...binding, Yields: true } : binding));
}

function targetKey({ Protocol = 'tcp', TargetPort }: PortConfig): string {
  return `${TargetPort}/${Protocol}`;
}

/** Adds host port bindings. An engine that publishes the ports itself picks a number for those that have none. */
export function withPorts(create: ContainerCreate, ports: readonly HostPortBinding[]): ContainerCreate {
  // A container on the host network listens on host ports directly.
  if (ports.length === 0 || create.HostConfig?.NetworkMode === 'host') return create;
  const bindings: Record<string, Array<{ HostIp?: string; HostPort: string }>> = {};
  for (const [key, group] of Map.groupBy(ports, targetKey))
    bindings[key] = group.map(({ HostIp, PublishedPort = 0 }) => ({
      ...(HostIp !== undefined && { HostIp }),
      HostPort: PublishedPort === 0 ? '' : String(PublishedPort),
    }));
  const ExposedPorts = Object.fromEntries(Object.keys(bindings).map((key) => [key, {}]));
  return {
    ...create,
    ExposedPorts: { ...create.ExposedPorts, ...ExposedPorts },
    HostConfig: { ...create.HostConfig, PortBindings: bindings },
  };
}

/** Copies the port bindings to a label, because Docker Engine lists the labels even of a hung or corrupt container. */
export function withPortsLabel(create: ContainerCreate): ContainerCreate {
  const { HostConfig, Labels } = create;
  if (HostConfig?.PortBindings === undefined) return create;
  return { ...create, Labels: { ...Labels, [portsLabel(Labels)]: JSON.stringify(HostConfig.PortBindings) } };
}

/** Returns the published host ports of a running container, in the format of the task status, which has no addresses. */
export function reportedPorts(container: ContainerInspect): readonly PortConfig[] {
  const ports = publishedPorts(container).map(({ HostIp: _address, ...port }) => port);
  return [...new Map(ports.map((port) => [`${portKey(port)} ${port.TargetPort}`, port])).values()].slice(
    0,
    MAX_STATUS_PORTS,
  );
}

/** Returns the published host ports of a running container. A restarted daemon publishes them again from this. */
export function publishedPorts(container: ContainerInspect): readonly HostPortBinding[] {
  const byEngine = toPortConfigs(container.NetworkSettings?.Ports);
  return byEngine.length > 0 ? byEngine : portsPublishedByNode(container);
}

/** Returns the ports that the node publishes instead of the engine, for a running container on cluster networks. */
export function portsPublishedByNode(container: ContainerInspect): readonly HostPortBinding[] {
  const { State, NetworkSettings } = container;
  return State.Running && toPortConfigs(NetworkSettings?.Ports).length === 0 ? configuredPorts(container) : [];
}

/** Returns the port bindings that a container was created with, whether or not it is running. */
export function configuredPorts({ Config, HostConfig }: ContainerInspect): readonly HostPortBinding[] {
  if (HostConfig !== undefined) return toPortConfigs(HostConfig.PortBindings);
  return toPortConfigs(JSON.parse(Config.Labels?.[portsLabel(Config.Labels)] ?? '{}') as Bindings); // Written by `withPortsLabel`.
}

/** The label name includes the task ID, so that an image or a service cannot set it. */
function portsLabel(labels: ContainerCreate['Labels']): string {
  return `ruche.ports.${labels?.[TASK_ID_LABEL]}`;
}

type Bindings = Readonly<
  Record<string, ReadonlyArray<{ readonly HostIp?: string; readonly HostPort?: string }> | null>
>;

function toPortConfigs(ports: Bindings | null | undefined): readonly HostPortBinding[] {
  const byKey = new Map<string, HostPortBinding>();
  for (const [key, bindings] of Object.entries(ports ?? {})) {
    const [target, protocol] = key.split('/');
    const Protocol = (['udp', 'sctp'] as const).find((one) => one === protocol) ?? 'tcp';
    for (const { HostIp = '', HostPort = '' } of bindings ?? []) {
      const isRestricted = !ALL_ADDRESSES.includes(HostIp);
      // IPv4 and IPv6 each have a binding with the same port number, so deduplicate them.
      byKey.set(`${key} ${HostPort} ${isRestricted ? HostIp : ''}`, {
        Protocol,
        TargetPort: Number(target),
        PublishedPort: Number(HostPort),
        PublishMode: 'host',
        ...(isRestricted && { HostIp }),
      });
    }
  }
  return [...byKey.values()];
}
