import type { DesiredNetwork, DesiredNetworks } from '../../src/network/index.ts';
import { HOSTS, nodeAddress, type PlannedNodes } from './planned-nodes.ts';

type NetworkOptions = Pick<DesiredNetwork, 'id' | 'vxlanId' | 'subnets'> &
  Partial<DesiredNetwork> & {
    /** Index of the task interface that attaches to this network. */
    readonly interface?: number;
    /** Whether tasks have their default route through this network. */
    readonly providesDefaultRoute?: boolean;
  };

/** Returns the address of a host's task in each subnet. */
export function taskAddresses(subnets: readonly string[], host: number): readonly string[] {
  return addressesEndingIn(subnets, 10 + host);
}

/** Returns the address that ends in `last` in each subnet. */
export function addressesEndingIn(subnets: readonly string[], last: number): readonly string[] {
  return subnets.map((subnet) => subnet.replace(/0?\/(\d+)$/, `${last}/$1`));
}

/** Returns a host's desired state for a network in which every host has one task. */
export function plannedNetwork(
  nodes: PlannedNodes,
  host: number,
  { interface: index = 0, providesDefaultRoute: hasDefaultRoute = true, ...options }: NetworkOptions,
): DesiredNetwork {
  const { subnets } = options;
  const task = {
    id: nodes.task(host),
    namespace: nodes.namespace(host),
    interface: index,
    addresses: taskAddresses(subnets, host),
    hasDefaultRoute,
    hasDnsRoute: false,
  };
  return {
    mtu: 1450,
    isInternal: false,
    nodeAddresses: addressesEndingIn(subnets, host),
    tasks: [task],
    remote: HOSTS.filter((other) => other !== host).flatMap((other) => [
      { addresses: addressesEndingIn(subnets, other), node: nodeAddress(other) },
      {
        addresses: taskAddresses(subnets, other),
        node: nodeAddress(other),
        gateway: addressesEndingIn(subnets, other),
      },
    ]),
    services: [],
    ...options,
  };
}

export function plannedNetworks(
  nodes: PlannedNodes,
  host: number,
  networks: readonly DesiredNetwork[],
): DesiredNetworks {
  return {
    owner: nodes.owner(host),
    dataPath: { address: nodeAddress(host), port: 4789 },
    members: HOSTS.map(nodeAddress),
    networks,
    defaultBridgeTasks: [],
    hostPorts: [],
  };
}
