import { NETWORK_OPTION } from '../../../engine/docker/index.ts';
import { formatPrefix, parsePrefix } from '../../../model/index.ts';
import { type ApiNetwork, syntheticNetwork } from '../swarm/networks/synthetic-network.ts';

/** The fields of an Engine API container summary that are needed here. */
export type ListedContainer = {
  readonly Id: string;
  readonly Names: readonly string[];
  readonly State?: string;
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

/** Returns the networks that running containers on this node are attached to, each with its containers. */
export function joinedNetworks(running: readonly ListedContainer[]): readonly ApiNetwork[] {
  const networks = new Map<string, ApiNetwork>();
  for (const { Id, Names, NetworkSettings } of running)
    for (const [Name, endpoint] of Object.entries(NetworkSettings.Networks)) {
      const { IPAddress, IPPrefixLen, GlobalIPv6Address, GlobalIPv6PrefixLen, MacAddress } = endpoint;
      const ipv4 = IPAddress && `${IPAddress}/${IPPrefixLen}`;
      const ipv6 = GlobalIPv6Address && `${GlobalIPv6Address}/${GlobalIPv6PrefixLen}`;
      const network = networks.get(endpoint.NetworkID) ?? toApiNetwork(Name, endpoint.NetworkID, [ipv4, ipv6]);
      const attachment = {
        Name: Names[0]?.slice(1) ?? '',
        EndpointID: '',
        MacAddress,
        IPv4Address: ipv4,
        IPv6Address: ipv6,
      };
      networks.set(endpoint.NetworkID, { ...network, Containers: { ...network.Containers, [Id]: attachment } });
    }
  return [...networks.values()];
}

function toApiNetwork(Name: string, Id: string, addresses: readonly string[]): ApiNetwork {
  const Config = addresses.flatMap((address) => {
    const prefix = parsePrefix(address);
    return prefix === undefined ? [] : [{ Subnet: formatPrefix(prefix) }];
  });
  const Labels = { [NETWORK_OPTION]: Id };
  const base = syntheticNetwork({
    ...{ Name, Id, Scope: 'swarm', Driver: 'overlay', ipamDriver: 'default', Options: {}, Labels },
  });
  return { ...base, EnableIPv6: addresses.some((address) => address.includes(':')), IPAM: { ...base.IPAM, Config } };
}
