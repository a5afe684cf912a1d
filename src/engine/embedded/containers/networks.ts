import { macOf } from '../../../model/index.ts';
import type { ContainerRecord } from './record.ts';

/** The networks of a container by their names, as an inspected or listed one shows them; it has addresses there as long as it runs. */
export function shownNetworks({ id, networks = [], state }: ContainerRecord): Readonly<Record<string, object>> {
  const isThere = state.kind === 'running';
  return Object.fromEntries(
    networks.map((network) => {
      const of = (isIpv6: boolean) => network.addresses.find((address) => address.includes(':') === isIpv6);
      const [ipv4 = '', ipv6 = ''] = [of(false), of(true)];
      const [IPAddress = '', prefix = '0'] = isThere ? ipv4.split('/') : [];
      const [GlobalIPv6Address = '', prefix6 = '0'] = isThere ? ipv6.split('/') : [];
      const endpoint = {
        IPAMConfig: {
          ...(ipv4 !== '' && { IPv4Address: ipv4.split('/')[0] }),
          ...(ipv6 !== '' && { IPv6Address: ipv6.split('/')[0] }),
        },
        Links: null,
        Aliases: [id.slice(0, 12)],
        MacAddress: isThere ? macOf(network.addresses) : '',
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

/** Whether a container is in a network, by its name, its id or the beginning of that. */
export function isInNetwork({ create, networks = [] }: ContainerRecord, value: string): boolean {
  if (networks.length === 0) return (create.HostConfig?.NetworkMode || 'none') === value;
  return networks.some(({ id, network }) => network === value || (value.length >= 4 && id.startsWith(value)));
}

/** As a container shows it that asked for none: `none` is for who has its loopback alone. */
export function networkModeOf({ create, networks = [] }: ContainerRecord): string {
  return create.HostConfig?.NetworkMode || (networks.length > 0 ? 'default' : 'none');
}

type Bindings = NonNullable<NonNullable<ContainerRecord['create']['HostConfig']>['PortBindings']>;

/** The ports of a container that runs in a network of its own, each with those of the machine that lead there. Whoever made its network leads them. */
function portsOf({ create, image, state }: ContainerRecord): Bindings {
  if (state.kind !== 'running' || create.HostConfig?.NetworkMode === 'host') return {};
  const exposed = Object.keys({ ...image.config.ExposedPorts, ...create.ExposedPorts });
  return { ...Object.fromEntries(exposed.map((port) => [port, []])), ...create.HostConfig?.PortBindings };
}

/** As an inspected container shows them. */
export function inspectedPorts(record: ContainerRecord): Readonly<Record<string, readonly object[] | null>> {
  return Object.fromEntries(
    Object.entries(portsOf(record)).map(([port, bindings]) => [
      port,
      bindings.length === 0 ? null : bindings.map(({ HostPort }) => ({ HostIp: '0.0.0.0', HostPort })),
    ]),
  );
}

/** As a list of containers shows them. */
export function listedPorts(record: ContainerRecord): readonly object[] {
  return Object.entries(portsOf(record)).flatMap(([port, bindings]): readonly object[] => {
    const [target, Type] = port.split('/');
    const own = { PrivatePort: Number(target), Type };
    if (bindings.length === 0) return [own];
    return bindings.map(({ HostPort }) => ({ IP: '0.0.0.0', ...own, PublicPort: Number(HostPort) }));
  });
}
