import { deriveMac } from '../../../model/index.ts';
import type { ContainerRecord } from './record.ts';

/** Returns a container's networks by name, in API format. Active addresses are reported only while it runs. */
export function toApiNetworks({ id, networks = [], state }: ContainerRecord): Readonly<Record<string, object>> {
  const isRunning = state.kind === 'running';
  return Object.fromEntries(
    networks.map((network) => {
      const findAddress = (isIpv6: boolean) => network.addresses.find((address) => address.includes(':') === isIpv6);
      const [ipv4 = '', ipv6 = ''] = [findAddress(false), findAddress(true)];
      const [IPAddress = '', prefix = '0'] = isRunning ? ipv4.split('/') : [];
      const [GlobalIPv6Address = '', prefix6 = '0'] = isRunning ? ipv6.split('/') : [];
      const endpoint = {
        IPAMConfig: {
          ...(ipv4 !== '' && { IPv4Address: ipv4.split('/')[0] }),
          ...(ipv6 !== '' && { IPv6Address: ipv6.split('/')[0] }),
        },
        Links: null,
        Aliases: [id.slice(0, 12)],
        MacAddress: isRunning ? deriveMac(network.addresses) : '',
        DriverOpts: null,
        NetworkID: network.id,
        EndpointID: '',
        Gateway: '',
        IPAddress,
        IPPrefixLen: Number(prefix),
        IPv6Gateway: '',
        GlobalIPv6Address,
        GlobalIPv6PrefixLen: Number(prefix6),
      };
      return [network.network, endpoint];
    }),
  );
}

/** Reports whether a container is on the network with the given name, ID or ID prefix. */
export function isInNetwork({ create, networks = [] }: ContainerRecord, value: string): boolean {
  if (networks.length === 0) return (create.HostConfig?.NetworkMode || 'none') === value;
  return networks.some(({ id, network }) => network === value || (value.length >= 4 && id.startsWith(value)));
}

/** Returns the `NetworkMode` to report. It defaults to `none` for a container with only a loopback interface. */
export function effectiveNetworkMode({ create, networks = [] }: ContainerRecord): string {
  return create.HostConfig?.NetworkMode || (networks.length > 0 ? 'default' : 'none');
}

type Bindings = NonNullable<NonNullable<ContainerRecord['create']['HostConfig']>['PortBindings']>;

/**
 * Returns the exposed ports and host bindings of a running container that has its own network namespace. The creator of
 * that namespace sets up the forwarding.
 */
function portBindings({ create, image, state }: ContainerRecord): Bindings {
  if (state.kind !== 'running' || create.HostConfig?.NetworkMode === 'host') return {};
  const exposed = Object.keys({ ...image.config.ExposedPorts, ...create.ExposedPorts });
  return { ...Object.fromEntries(exposed.map((port) => [port, []])), ...create.HostConfig?.PortBindings };
}

/** Returns the ports in the format of the inspect response. */
export function inspectedPorts(record: ContainerRecord): Readonly<Record<string, readonly object[] | null>> {
  return Object.fromEntries(
    Object.entries(portBindings(record)).map(([port, bindings]) => [
      port,
      bindings.length === 0 ? null : bindings.map(({ HostPort }) => ({ HostIp: '0.0.0.0', HostPort })),
    ]),
  );
}

/** Returns the ports in the format of the list response. */
export function listedPorts(record: ContainerRecord): readonly object[] {
  return Object.entries(portBindings(record)).flatMap(([port, bindings]): readonly object[] => {
    const [target, Type] = port.split('/');
    const privatePort = { PrivatePort: Number(target), Type };
    if (bindings.length === 0) return [privatePort];
    return bindings.map(({ HostPort }) => ({ IP: '0.0.0.0', ...privatePort, PublicPort: Number(HostPort) }));
  });
}
