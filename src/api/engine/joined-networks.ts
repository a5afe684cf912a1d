import { NETWORK_OPTION } from '../../engine/docker/index.ts';
import { formatPrefix, parsePrefix } from '../../model/index.ts';
import { givenNetwork, type ShownNetwork } from '../swarm/networks/attached-network.ts';

/** Of a listed container, in the Engine API's shape. */
export type ListedContainer = {
  readonly Id: string;
  readonly Names: readonly string[];
  readonly HostConfig: { readonly NetworkMode: string };
  readonly NetworkSettings: { readonly Networks: Readonly<Record<string, ListedEndpoint>> };
};

interface ListedEndpoint {
  readonly NetworkID: string;
  readonly MacAddress: string;
  readonly IPAddress: string;
  readonly IPPrefixLen: number;
  readonly GlobalIPv6Address: string;
  readonly GlobalIPv6PrefixLen: number;
}

/** The swarm's networks as a node has them: as long as containers that run there are in them, each with these. */
export function joinedNetworks(running: readonly ListedContainer[]): readonly ShownNetwork[] {
  const networks = new Map<string, ShownNetwork>();
  for (const { Id, Names, NetworkSettings } of running)
    for (const [Name, endpoint] of Object.entries(NetworkSettings.Networks)) {
      const { IPAddress, IPPrefixLen, GlobalIPv6Address, GlobalIPv6PrefixLen, MacAddress } = endpoint;
      const ipv4 = IPAddress && `${IPAddress}/${IPPrefixLen}`;
      const ipv6 = GlobalIPv6Address && `${GlobalIPv6Address}/${GlobalIPv6PrefixLen}`;
      const network = networks.get(endpoint.NetworkID) ?? shown(Name, endpoint.NetworkID, [ipv4, ipv6]);
      const own = { Name: Names[0]?.slice(1) ?? '', EndpointID: '', MacAddress, IPv4Address: ipv4, IPv6Address: ipv6 };
      networks.set(endpoint.NetworkID, { ...network, Containers: { ...network.Containers, [Id]: own } });
    }
  return [...networks.values()];
}

function shown(Name: string, Id: string, addresses: readonly string[]): ShownNetwork {
  const Config = addresses.flatMap((address) => {
    const prefix = parsePrefix(address);
    return prefix === undefined ? [] : [{ Subnet: formatPrefix(prefix) }];
  });
  const Labels = { [NETWORK_OPTION]: Id };
  const given = givenNetwork({
    ...{ Name, Id, Scope: 'swarm', Driver: 'overlay', ipamDriver: 'default', Options: {}, Labels },
  });
  return { ...given, EnableIPv6: addresses.some((address) => address.includes(':')), IPAM: { ...given.IPAM, Config } };
}
