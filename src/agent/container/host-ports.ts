import type { ContainerCreate, ContainerInspect } from '../../engine/index.ts';
import { type EndpointSpec, type PortConfig, TASK_ID_LABEL } from '../../model/index.ts';

/** Returns the ports published in host mode. Ingress ports are handled by the routing mesh. */
export function hostPorts(spec: EndpointSpec | undefined): readonly PortConfig[] {
  return (spec?.Ports ?? []).filter(({ PublishMode }) => PublishMode === 'host');
}

/** Adds host port bindings. An engine that publishes the ports itself picks a number for those that have none. */
export function withPorts(create: ContainerCreate, ports: readonly PortConfig[]): ContainerCreate {
  // A container on the host network listens on host ports directly.
  if (ports.length === 0 || create.HostConfig?.NetworkMode === 'host') return create;
  const bindings: Record<string, Array<{ HostPort: string }>> = {};
  for (const { Protocol = 'tcp', TargetPort, PublishedPort = 0 } of ports) {
    const key = `${TargetPort}/${Protocol}`;
    bindings[key] = [...(bindings[key] ?? []), { HostPort: PublishedPort === 0 ? '' : String(PublishedPort) }];
  }
  const ExposedPorts = Object.fromEntries(Object.keys(bindings).map((key) => [key, {}]));
  return { ...create, ExposedPorts, HostConfig: { ...create.HostConfig, PortBindings: bindings } };
}

/** Copies the port bindings to a label, because Docker Engine lists the labels even of a hung or corrupt container. */
export function withPortsLabel(create: ContainerCreate): ContainerCreate {
  const { HostConfig, Labels } = create;
  if (HostConfig?.PortBindings === undefined) return create;
  return { ...create, Labels: { ...Labels, [portsLabel(Labels)]: JSON.stringify(HostConfig.PortBindings) } };
}

/** Returns the published host ports of a running container, in the format of the task status. */
export function publishedPorts(container: ContainerInspect): readonly PortConfig[] {
  const byEngine = toPortConfigs(container.NetworkSettings?.Ports);
  return byEngine.length > 0 ? byEngine : portsPublishedByNode(container);
}

/** Returns the ports that the node publishes instead of the engine, for a running container on cluster networks. */
export function portsPublishedByNode(container: ContainerInspect): readonly PortConfig[] {
  const { State, NetworkSettings } = container;
  return State.Running && toPortConfigs(NetworkSettings?.Ports).length === 0 ? configuredPorts(container) : [];
}

/** Returns the port bindings that a container was created with, whether or not it is running. */
export function configuredPorts({ Config, HostConfig }: ContainerInspect): readonly PortConfig[] {
  if (HostConfig !== undefined) return toPortConfigs(HostConfig.PortBindings);
  return toPortConfigs(JSON.parse(Config.Labels?.[portsLabel(Config.Labels)] ?? '{}') as Bindings); // Written by `withPortsLabel`.
}

/** The label name includes the task ID, so that an image or a service cannot set it. */
function portsLabel(labels: ContainerCreate['Labels']): string {
  return `ruche.ports.${labels?.[TASK_ID_LABEL]}`;
}

type Bindings = Readonly<Record<string, ReadonlyArray<{ readonly HostPort?: string }> | null>>;

function toPortConfigs(ports: Bindings | null | undefined): readonly PortConfig[] {
  const byKey = new Map<string, PortConfig>();
  for (const [key, bindings] of Object.entries(ports ?? {})) {
    const [target, protocol] = key.split('/');
    const Protocol = (['udp', 'sctp'] as const).find((one) => one === protocol) ?? 'tcp';
    // IPv4 and IPv6 each have a binding with the same port number, so deduplicate them.
    for (const { HostPort = '' } of bindings ?? [])
      byKey.set(`${key} ${HostPort}`, {
        Protocol,
        TargetPort: Number(target),
        PublishedPort: Number(HostPort),
        PublishMode: 'host',
      });
  }
  return [...byKey.values()];
}
