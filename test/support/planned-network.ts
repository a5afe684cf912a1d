import type { KnownNetwork, KnownNetworks } from '../../src/network/index.ts';
import { HOSTS, nodeAddress, type PlannedNodes } from './planned-nodes.ts';

type Shape = Pick<KnownNetwork, 'id' | 'vxlanId' | 'subnets'> &
  Partial<KnownNetwork> & {
    /** Which interface of its tasks leads here. */
    readonly interface?: number;
    /** Whether tasks reach the world through it. */
    readonly isWayOut?: boolean;
  };

/** The address that a host's task has in each of these subnets. */
export function taskAddresses(subnets: readonly string[], host: number): readonly string[] {
  return at(subnets, 10 + host);
}

/** An address of each of these subnets: `last` is how it ends. */
export function at(subnets: readonly string[], last: number): readonly string[] {
  return subnets.map((subnet) => subnet.replace(/0?\/(\d+)$/, `${last}/$1`));
}

/** What a host knows of a network in which each host has its task. */
export function plannedNetwork(
  nodes: PlannedNodes,
  host: number,
  { interface: index = 0, isWayOut = true, ...shape }: Shape,
): KnownNetwork {
  const { subnets } = shape;
  const task = {
    id: nodes.task(host),
    namespace: nodes.namespace(host),
    interface: index,
    addresses: taskAddresses(subnets, host),
    isWayOut,
    isWayToNames: false,
  };
  return {
    mtu: 1450,
    isInternal: false,
    own: at(subnets, host),
    tasks: [task],
    remote: HOSTS.filter((other) => other !== host).flatMap((other) => [
      { addresses: at(subnets, other), node: nodeAddress(other) },
      { addresses: taskAddresses(subnets, other), node: nodeAddress(other), gateway: at(subnets, other) },
    ]),
    services: [],
    ...shape,
  };
}

export function plannedNetworks(nodes: PlannedNodes, host: number, networks: readonly KnownNetwork[]): KnownNetworks {
  return {
    owner: nodes.owner(host),
    dataPath: { address: nodeAddress(host), port: 4789 },
    members: HOSTS.map(nodeAddress),
    networks,
    alone: [],
    hostPorts: [],
  };
}
