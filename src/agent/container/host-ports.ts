import type { ContainerCreate, ContainerInspect } from '../../engine/index.ts';
import { type EndpointSpec, type PortConfig, TASK_ID_LABEL } from '../../model/index.ts';

/** The ports of mode host: those of mode ingress are the cluster's. */
export function hostPorts(spec: EndpointSpec | undefined): readonly PortConfig[] {
  return (spec?.Ports ?? []).filter(({ PublishMode }) => PublishMode === 'host');
}

/** The container with ports of its host, of which an engine that leads them there chooses those without a number. */
export function withPorts(create: ContainerCreate, ports: readonly PortConfig[]): ContainerCreate {
  // In the network of its host a container listens there itself.
  if (ports.length === 0 || create.HostConfig?.NetworkMode === 'host') return create;
  const bindings: Record<string, Array<{ HostPort: string }>> = {};
  for (const { Protocol = 'tcp', TargetPort, PublishedPort = 0 } of ports) {
    const key = `${TargetPort}/${Protocol}`;
    bindings[key] = [...(bindings[key] ?? []), { HostPort: PublishedPort === 0 ? '' : String(PublishedPort) }];
  }
  const ExposedPorts = Object.fromEntries(Object.keys(bindings).map((key) => [key, {}]));
  return { ...create, ExposedPorts, HostConfig: { ...create.HostConfig, PortBindings: bindings } };
}

/** With its ports in a label as well: of a container that hangs or is damaged a Docker Engine tells nothing but what is in its list. */
export function withPortsNoted(create: ContainerCreate): ContainerCreate {
  const { HostConfig, Labels } = create;
  if (HostConfig?.PortBindings === undefined) return create;
  return { ...create, Labels: { ...Labels, [portsLabel(Labels)]: JSON.stringify(HostConfig.PortBindings) } };
}

/** The ports of its host that lead to a running container, as a task's status shows them. */
export function portsOf(container: ContainerInspect): readonly PortConfig[] {
  const byEngine = listed(container.NetworkSettings?.Ports);
  return byEngine.length > 0 ? byEngine : portsBesideEngine(container);
}

/**
 * Those of a running container that its engine was asked for and does not lead there itself: it has the container on networks of the cluster, and
 * the node does.
 */
export function portsBesideEngine(container: ContainerInspect): readonly PortConfig[] {
  const { State, NetworkSettings } = container;
  return State.Running && listed(NetworkSettings?.Ports).length === 0 ? portsMadeWith(container) : [];
}

/** Those that a container was made with, whether it runs or not. */
export function portsMadeWith({ Config, HostConfig }: ContainerInspect): readonly PortConfig[] {
  if (HostConfig !== undefined) return listed(HostConfig.PortBindings);
  return listed(JSON.parse(Config.Labels?.[portsLabel(Config.Labels)] ?? '{}') as Bindings); // written by `withPortsNoted`
}

/** Named after the task, so that no image or service can bring it along. */
function portsLabel(labels: ContainerCreate['Labels']): string {
  return `ruche.ports.${labels?.[TASK_ID_LABEL]}`;
}

type Bindings = Readonly<Record<string, ReadonlyArray<{ readonly HostPort?: string }> | null>>;

function listed(ports: Bindings | null | undefined): readonly PortConfig[] {
  const found = new Map<string, PortConfig>();
  for (const [key, bindings] of Object.entries(ports ?? {})) {
    const [target, protocol] = key.split('/');
    const Protocol = (['udp', 'sctp'] as const).find((one) => one === protocol) ?? 'tcp';
    // One for IPv4 and one for IPv6, with the same number.
    for (const { HostPort = '' } of bindings ?? [])
      found.set(`${key} ${HostPort}`, {
        Protocol,
        TargetPort: Number(target),
        PublishedPort: Number(HostPort),
        PublishMode: 'host',
      });
  }
  return [...found.values()];
}
