import { createHash } from 'node:crypto';
import { deriveMac, LOCAL_BRIDGE_ID } from '../../../model/index.ts';
import type { EndpointRequest, JoinedNetwork } from '../../interface/networking.ts';
import type { ContainerRecord } from './record.ts';

/** Returns the ID of a predefined or config-only network. It depends only on the name. */
export function localNetworkId(name: string): string {
  return name === 'bridge'
    ? LOCAL_BRIDGE_ID
    : createHash('sha256').update(['ruche', 'network', name].join(' ')).digest('hex');
}

interface ContainerNetwork extends JoinedNetwork {
  readonly gateways?: readonly string[];
  /** Set for a standalone container. */
  readonly request?: EndpointRequest;
}

/** Returns the container's networks. As in Docker, `host` and `none` count as networks. */
function networksOf({
  create,
  networks = [],
  endpoints,
  sandbox,
  sharedNetwork,
}: ContainerRecord): readonly ContainerNetwork[] {
  if (sharedNetwork !== undefined) return [];
  if (endpoints !== undefined)
    return endpoints.map((request) => {
      const { id = '', network } = request;
      return { id, network, addresses: [], ...sandbox?.endpoints.find((other) => other.network === network), request };
    });
  if (networks.length > 0) return networks;
  const network = create.HostConfig?.NetworkMode === 'host' ? 'host' : 'none';
  return [{ id: localNetworkId(network), network, addresses: [] }];
}

/**
 * Returns a container's networks by name, in API format. Active addresses are reported only while it runs. As in
 * Docker, only the inspect response has aliases.
 */
export function toApiNetworks(record: ContainerRecord, format: 'inspect' | 'list' = 'inspect') {
  const isRunning = record.state.kind === 'running';
  const aliases = [...new Set([record.id.slice(0, 12), record.hostname])].filter((alias) => alias !== '');
  return Object.fromEntries(
    networksOf(record).map((network) => {
      const { request, gateways = [] } = network;
      const isPredefined = network.id === LOCAL_BRIDGE_ID || (request === undefined && network.addresses.length === 0);
      const hasNames = !isPredefined && network.id !== '' && format === 'inspect';
      const [ipv4, ipv6] = byFamily(network.addresses);
      const [Gateway, IPv6Gateway] = byFamily(isRunning ? gateways : []);
      const fixed = request?.addresses ?? network.addresses;
      const [fixed4, fixed6] = byFamily(fixed);
      const names = [...new Set([...(request?.aliases ?? []), ...aliases])];
      const [IPAddress = '', prefix = '0'] = isRunning ? ipv4.split('/') : [];
      const [GlobalIPv6Address = '', prefix6 = '0'] = isRunning ? ipv6.split('/') : [];
      const assigned = {
        ...(fixed4 !== '' && { IPv4Address: fixed4.split('/')[0] }),
        ...(fixed6 !== '' && { IPv6Address: fixed6.split('/')[0] }),
      };
      const endpoint = {
        // After a restart, the node recovers a task's bridge address from the inspect format of this field.
        IPAMConfig: fixed.length === 0 || (isPredefined && format === 'list') ? null : assigned,
        Links: null,
        Aliases: hasNames ? names : null,
        ...(request?.gatewayPriority ? { GwPriority: request.gatewayPriority } : {}),
        MacAddress: isRunning && network.addresses.length > 0 ? (request?.mac ?? deriveMac(network.addresses)) : '',
        DriverOpts: null,
        NetworkID: network.id,
        EndpointID: '',
        Gateway,
        IPAddress,
        IPPrefixLen: Number(prefix),
        IPv6Gateway,
        GlobalIPv6Address,
        GlobalIPv6PrefixLen: Number(prefix6),
      };
      return [network.network, endpoint] as const;
    }),
  );
}

/** Returns the first IPv4 and the first IPv6 address. A missing one is an empty string. */
function byFamily(addresses: readonly string[]): readonly [string, string] {
  const find = (isIpv6: boolean) => addresses.find((address) => address.includes(':') === isIpv6) ?? '';
  return [find(false), find(true)];
}

/** Reports whether a container is on the network with the given name, ID or ID prefix. */
export function isInNetwork(record: ContainerRecord, value: string): boolean {
  return networksOf(record).some(({ id, network }) => network === value || (value.length >= 4 && id.startsWith(value)));
}

/** Returns the `NetworkMode` to report. It defaults to `none` for a container with only a loopback interface. */
export function effectiveNetworkMode({ create, networks = [], endpoints, sharedNetwork }: ContainerRecord): string {
  if (sharedNetwork !== undefined) return `container:${sharedNetwork.owner}`;
  return create.HostConfig?.NetworkMode || (networks.length > 0 || endpoints !== undefined ? 'default' : 'none');
}

type Bindings = NonNullable<NonNullable<ContainerRecord['create']['HostConfig']>['PortBindings']>;

/**
 * Returns the exposed ports and host bindings of a running container that has its own network namespace. The creator of
 * that namespace sets up the forwarding.
 */
function portBindings({ create, image, state, sandbox, sharedNetwork }: ContainerRecord): Bindings {
  if (sharedNetwork !== undefined || sandbox?.endpoints.length === 0) return {};
  if (state.kind !== 'running' || ['host', 'none'].includes(create.HostConfig?.NetworkMode ?? '')) return {};
  const exposed = Object.keys({ ...image.config.ExposedPorts, ...create.ExposedPorts });
  const bindings: Record<string, Bindings[string]> = Object.fromEntries(exposed.map((port) => [port, []]));
  if (sandbox === undefined) return { ...bindings, ...create.HostConfig?.PortBindings };
  for (const { TargetPort, Protocol, PublishedPort, HostIp: address } of sandbox.ports) {
    const port = `${TargetPort}/${Protocol}`;
    const addresses = address === undefined ? ['0.0.0.0', '::'] : [address];
    bindings[port] = [
      ...(bindings[port] ?? []),
      ...addresses.map((HostIp) => ({ HostIp, HostPort: String(PublishedPort) })),
    ];
  }
  return bindings;
}

/** Returns the ports in the format of the inspect response. */
export function inspectedPorts(record: ContainerRecord): Readonly<Record<string, readonly object[] | null>> {
  return Object.fromEntries(
    Object.entries(portBindings(record)).map(([port, bindings]) => [
      port,
      bindings.length === 0
        ? null
        : bindings.map(({ HostIp, HostPort }) => ({ HostIp: HostIp || '0.0.0.0', HostPort })),
    ]),
  );
}

export interface ListedPort {
  readonly IP?: string;
  readonly PrivatePort: number;
  readonly PublicPort?: number;
  readonly Type: string;
}

/** Returns the ports in the format of the list response. */
export function listedPorts(record: ContainerRecord): readonly ListedPort[] {
  return Object.entries(portBindings(record)).flatMap(([port, bindings]): readonly ListedPort[] => {
    const [target, Type = 'tcp'] = port.split('/');
    const privatePort = { PrivatePort: Number(target), Type };
    if (bindings.length === 0) return [privatePort];
    return bindings.map(({ HostIp, HostPort }) => ({
      IP: HostIp || '0.0.0.0',
      ...privatePort,
      PublicPort: Number(HostPort),
    }));
  });
}
