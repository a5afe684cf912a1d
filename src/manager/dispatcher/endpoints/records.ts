import { attachedTo } from '../../../control/index.ts';
import {
  askedByNode,
  balanceOf,
  chosenVxlanIds,
  compareStates,
  DEFAULT_DATA_PATH_PORT,
  hasOwnNameServer,
  INGRESS,
  isClusterWide,
  isEncrypted,
  isPredefinedNetwork,
  isTerminal,
  MTU_OPTION,
  meshModeOf,
  type Network,
  type NetworkFact,
  type NetworkId,
  type NetworkSpec,
  type Node,
  type NodeDriver,
  type NodeId,
  type PortConfig,
  type PublishedPortFact,
  type Service,
  type ServiceId,
  type ServiceSpec,
  type Task,
  type TaskId,
  taskNetworks,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Of a container's id, as it is in its hostname. */
const CONTAINER_ID_LENGTH = 12;

/** Nothing for one that has no addresses yet. */
export function networkFact(view: View, { ID, Spec, Allocated }: Network): NetworkFact | undefined {
  const [VxlanID = 0] = chosenVxlanIds(Allocated?.Options);
  if (Allocated === undefined) return undefined;
  const MTU = Number(Spec.Options?.[MTU_OPTION] ?? 0);
  return {
    Kind: 'network',
    Network: ID,
    Name: Spec.Name ?? '',
    VxlanID,
    DataPathPort: view.cluster()?.DataPathPort || DEFAULT_DATA_PATH_PORT,
    Subnets: (Allocated?.IPAM.Config ?? []).flatMap(({ Subnet = '' }) => (Subnet === '' ? [] : [Subnet])),
    ...(MTU > 0 && { MTU }),
    ...(Spec.Ingress === true && { DataPathMTU: view.smallestDataPathMtu() }),
    Internal: Spec.Internal === true,
    Ingress: Spec.Ingress === true,
    ...(isClusterWide(Spec) ? isEncrypted(Spec) && { Encrypted: true } : { Driver: nodeDriver(Spec) }),
  };
}

function nodeDriver({ Driver: Name = '', ConfigFrom, EnableIPv6, IPAM, Options }: NetworkSpec): NodeDriver {
  if (ConfigFrom?.Network !== undefined) return { Name, ConfigFrom: ConfigFrom.Network };
  return { Name, ...(EnableIPv6 && { EnableIPv6 }), ...(IPAM && { IPAM }), ...(Options && { Options }) };
}

/** In each network of which the node runs tasks; in encrypted ones with its keys. */
export function nodeFacts(view: View, { ID, Status, Internal, Description }: Node): readonly NetworkFact[] {
  const { Address: DataPathAddr = Status.Addr, MTU: DataPathMTU } = Description?.Internal?.DataPath ?? {};
  if (DataPathAddr === undefined || DataPathAddr === '') return [];
  const { TunnelKeys, LacksNetworks } = Description?.Internal ?? {};
  return (Internal.Attachments ?? []).map(({ Network, Addresses }) => {
    const isSecret = TunnelKeys !== undefined && isEncrypted(view.get('network', Network)?.Spec ?? {});
    const more = {
      ...(DataPathMTU !== undefined && { DataPathMTU }),
      ...(LacksNetworks && { LacksNetworks }),
      ...(isSecret && { TunnelKeys }),
    };
    return { Kind: 'node', Network, ID, Addresses, DataPathAddr, ...more };
  });
}

/** In each of its networks, from when it is placed until it has ended: others know where it is before it begins. */
export function taskFacts(view: View, task: Task): readonly NetworkFact[] {
  const { ID, NodeID, ServiceID, Slot, Status, DesiredState, NetworksAttachments = [], Internal } = task;
  if (NodeID === undefined || isTerminal(Status.State) || compareStates(Status.State, 'assigned') < 0) return [];
  const IsServing = Status.State === 'running' && Status.IsFailing !== true && DesiredState === 'running';
  const { ContainerID, Names } = Internal.Attachment ?? { ContainerID: Status.ContainerStatus?.ContainerID };
  const Container = IsServing && ContainerID ? ContainerID.slice(0, CONTAINER_ID_LENGTH) : undefined;
  const NameServers = NetworksAttachments.length === 0 ? undefined : nameServersOf(view, task);
  return NetworksAttachments.map(({ Network, Addresses }, Interface) => ({
    Kind: 'task',
    Network,
    ID,
    NodeID,
    ServiceID,
    Addresses,
    Interface,
    Slot,
    IsServing,
    ...(Container !== undefined && { Container }),
    ...(Names !== undefined && { Names }),
    ...(NameServers !== undefined && { NameServers }),
  }));
}

function nameServersOf(
  view: View,
  { ServiceID, Internal, NetworksAttachments = [] }: Task,
): readonly string[] | undefined {
  if (Internal.Attachment !== undefined) return Internal.Attachment.NameServers;
  const { DNSConfig } = view.template(ServiceID, Internal.SpecVersion)?.Spec.ContainerSpec ?? {};
  const chosen = DNSConfig?.Nameservers ?? [];
  const addresses = NetworksAttachments.flatMap(({ Addresses }) => Addresses);
  return hasOwnNameServer(chosen, addresses) ? undefined : askedByNode(chosen);
}

/** In each network in which it has an address, or that its spec names. */
export function serviceFacts({ ID, Spec, Endpoint }: Service, ingress: NetworkId | undefined): readonly NetworkFact[] {
  const addresses = new Map<NetworkId, string[]>();
  const aliases = new Map<string, readonly string[]>();
  for (const { Target = '', Aliases = [] } of taskNetworks(Spec)) {
    if (isPredefinedNetwork(Target)) continue;
    aliases.set(Target, Aliases);
    // A target was resolved to the network's id when the spec was accepted.
    addresses.set(Target as NetworkId, []);
  }
  for (const { NetworkID, Addr } of Endpoint?.VirtualIPs ?? [])
    if (Addr !== '') addresses.set(NetworkID, [...(addresses.get(NetworkID) ?? []), Addr]);
  const Balance = balanceOf(Spec);
  return [...addresses].map(([Network, VirtualIPs]) => {
    const Names = [Spec.Name ?? '', ...(aliases.get(Network) ?? [])];
    const Ports = Network === ingress ? (Endpoint?.Ports ?? []).flatMap((port) => publishedPort(Spec, port)) : [];
    return { Kind: 'service', Network, ID, Names, VirtualIPs, Balance, Ports };
  });
}

function publishedPort(spec: ServiceSpec, port: PortConfig): readonly PublishedPortFact[] {
  const { Name, Protocol = 'tcp', PublishedPort, TargetPort, PublishMode } = port;
  if (PublishMode === 'host' || !PublishedPort || !TargetPort) return [];
  const Mode = meshModeOf(spec, PublishedPort);
  return [{ ...(Name !== undefined && { Name }), Protocol, PublishedPort, TargetPort, Mode }];
}

/** The networks of which a node is told. Every node has an address in that of published ports, and hears of it only while a port is published. */
export function toldNetworks(view: View, node: Node | undefined): readonly Network[] {
  const isUsed = ({ Spec }: Network) => Spec.Ingress !== true || hasPublishedPorts(view);
  return (node?.Internal.Attachments ?? []).flatMap(({ Network: id }) => {
    const network = view.get('network', id);
    return network !== undefined && isUsed(network) ? [network] : [];
  });
}

/** Whether any service publishes a port on all nodes, or did and has tasks left. */
export function hasPublishedPorts(view: View): boolean {
  for (const _template of view.find('template', 'network', INGRESS)) return true;
  return false;
}

/**
 * All that a node is told of a network. Of that of published ports it has to know all nodes where it runs tasks in it, for clients come through any;
 * else itself and those that run some. Walks the services that use the network, their tasks, and all nodes.
 */
export function* factsOfNetwork(view: View, network: Network, nodeId: NodeId): Iterable<NetworkFact> {
  const own = networkFact(view, network);
  if (own === undefined) return;
  yield own;
  const hosts = new Set<NodeId>();
  for (const fact of factsOfUsers(view, network)) {
    if (fact.Kind === 'task') hosts.add(fact.NodeID);
    yield fact;
  }
  const knowsAll = network.Spec.Ingress !== true || hosts.has(nodeId);
  for (const node of view.list('node'))
    if (knowsAll || node.ID === nodeId || hosts.has(node.ID))
      yield* nodeFacts(view, node).filter(({ Network }) => Network === network.ID);
}

/** The services in a network, and their tasks. */
export function* factsOfUsers(view: View, network: Network): Iterable<NetworkFact> {
  const isOwn = ({ Network }: NetworkFact) => Network === network.ID;
  const ingress = network.Spec.Ingress === true ? network.ID : undefined;
  const services = new Set<ServiceId>();
  for (const { ServiceID } of view.find('template', 'network', ingress === undefined ? network.ID : INGRESS))
    services.add(ServiceID);
  for (const id of services) {
    const service = view.get('service', id);
    if (service !== undefined) yield* serviceFacts(service, ingress).filter(isOwn);
    for (const task of view.tasksOfService(id)) yield* taskFacts(view, task).filter(isOwn);
  }
  for (const task of attachedTo(view, network.ID)) yield* taskFacts(view, task);
}

export function ingressOf(view: View): NetworkId | undefined {
  for (const { ID, Spec } of view.list('network')) if (Spec.Ingress === true) return ID;
  return undefined;
}

/** The fact of that key as it is now. */
export function factAt(view: View, key: string): NetworkFact | undefined {
  const [Network = '', Kind, ID = ''] = key.split(' ');
  const isIt = (fact: NetworkFact) => fact.Network === Network;
  switch (Kind) {
    case undefined: {
      const network = view.get('network', Network);
      return network && networkFact(view, network);
    }
    case 'node': {
      const node = view.get('node', ID);
      return node && nodeFacts(view, node).find(isIt);
    }
    case 'task': {
      const task = view.get('task', ID as TaskId);
      return task && taskFacts(view, task).find(isIt);
    }
    default: {
      const service = view.get('service', ID);
      return service && serviceFacts(service, ingressOf(view)).find(isIt);
    }
  }
}
