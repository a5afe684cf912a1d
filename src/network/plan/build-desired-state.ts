import {
  DEFAULT_DATA_PATH_PORT,
  MTUS,
  type NetworkFact,
  type NetworkFacts,
  type NetworkId,
  type NodeEnd,
  type NodeId,
  type NodeInNetwork,
  type ServiceInNetwork,
  type TaskId,
  type TaskInNetwork,
  USUAL_DATA_PATH_MTU,
} from '../../model/index.ts';
import type {
  AloneTask,
  HostPort,
  KnownNetwork,
  KnownNetworks,
  LocalTask,
  OwnTasks,
  OwnTunnel,
  PublishedPort,
  TunnelPeer,
} from './desired-state.ts';
import { NO_VXLAN } from './desired-state.ts';
import { bare, isIpv4 } from './names.ts';
import { TUNNEL_OVERHEAD, tunnelAddress, VXLAN6_OVERHEAD } from './wireguard.ts';

/** What VXLAN adds to a packet of a task, where it is not encrypted. */
const VXLAN_OVERHEAD = 50;

export interface Self {
  readonly owner: string;
  readonly nodeId: NodeId;
  readonly tunnels?: readonly OwnTunnel[] | undefined;
  /** Where an engine that makes the namespaces of containers itself has put them, by address. */
  readonly places?: ReadonlyMap<string, ContainerPlace>;
  readonly publishAddresses?: readonly string[];
}

/** An interface of a container. */
export type ContainerPlace = Pick<LocalTask, 'namespace' | 'interface' | 'otherNameServers'>;

/** The facts of one network by their kind. */
interface Facts {
  network: NetworkFacts | undefined;
  readonly nodes: NodeInNetwork[];
  readonly tasks: TaskInNetwork[];
  readonly services: ServiceInNetwork[];
}

/** The name of the namespace of a task. */
export function namespaceOf(owner: string, taskId: string): string {
  return `${owner}-${taskId}`;
}

/** The keys by which a node is known to the others of its encrypted networks. */
export function ownKeysIn(facts: Iterable<NetworkFact>, nodeId: NodeId): ReadonlySet<string> {
  const own = new Set<string>();
  for (const fact of facts)
    if (fact.Kind === 'node' && fact.ID === nodeId)
      for (const { PublicKey } of fact.TunnelKeys ?? []) own.add(PublicKey);
  return own;
}

/** The tasks of a node, once for each of their networks. */
export function ownTasks(facts: ReadonlyMap<string, NetworkFact>, nodeId: NodeId): readonly TaskInNetwork[] {
  return [...facts.values()].filter((fact) => fact.Kind === 'task').filter(({ NodeID }) => NodeID === nodeId);
}

/** The networks in which a node has addresses of its own. */
export function ownEnds(facts: ReadonlyMap<string, NetworkFact>, nodeId: NodeId): readonly NodeEnd[] {
  return [...facts.values()].flatMap((fact) => {
    if (fact.Kind !== 'node' || fact.ID !== nodeId || fact.Addresses.length === 0) return [];
    const network = facts.get(fact.Network);
    return network?.Kind === 'network' ? [{ network, addresses: fact.Addresses }] : [];
  });
}

function placeOf({ ID, Interface, Addresses: [first = ''] }: TaskInNetwork, { owner, places }: Self): ContainerPlace {
  return places?.get(bare(first)) ?? { namespace: namespaceOf(owner, ID), interface: Interface };
}

/** What follows for a node from all that it was told. Walks all facts. */
export function knownNetworks(facts: Iterable<NetworkFact>, self: Self, own: OwnTasks): KnownNetworks {
  const byNetwork = new Map<NetworkId, Facts>();
  for (const fact of facts) {
    const of = byNetwork.get(fact.Network) ?? { network: undefined, nodes: [], tasks: [], services: [] };
    byNetwork.set(fact.Network, of);
    if (fact.Kind === 'network') of.network = fact;
    else if (fact.Kind === 'node') of.nodes.push(fact);
    else if (fact.Kind === 'task') of.tasks.push(fact);
    else of.services.push(fact);
  }
  const all = [...byNetwork.values()];
  // Of overlay networks alone: a node that has none does not keep its containers from the data path.
  const nodes = all.flatMap(({ network, nodes }) =>
    network?.Driver === undefined && network?.VxlanID !== NO_VXLAN ? nodes : [],
  );
  const ways = waysOfTasks(all, self);
  const networks = all.flatMap(({ network, ...rest }) =>
    // Every node is told of the network of published ports; as long as none is published there is nothing to pass on.
    network === undefined || network.Driver !== undefined || (network.Ingress && rest.services.length === 0)
      ? []
      : [known(network, rest, self, ways)],
  );
  // One that began while its machine had no nft moves into its network.
  const joined = new Set(networks.flatMap(({ tasks }) => tasks.map(({ id }) => id)));
  const alone = [...own.alone]
    .filter(([id]) => !joined.has(id))
    .map(([id, address]): AloneTask => ({ id, namespace: namespaceOf(self.owner, id), address }));
  // That of the cluster.
  const port = all.find(({ network }) => network !== undefined)?.network?.DataPathPort ?? DEFAULT_DATA_PATH_PORT;
  return {
    owner: self.owner,
    dataPath: { address: nodes.find(({ ID }) => ID === self.nodeId)?.DataPathAddr ?? '', port },
    tunnels: self.tunnels ?? [],
    members: [...new Set(nodes.map(({ DataPathAddr }) => DataPathAddr))],
    networks,
    ofNode: all.flatMap(({ network }) => (network?.Driver === undefined ? [] : network.Network)),
    alone,
    isReady: own.isReady === true,
    publishAddresses: self.publishAddresses ?? [],
    hostPorts: hostPortsOf(own.hostPorts, addressesOut(networks, alone)),
  };
}

/** Where the machine reaches each task. */
function addressesOut(networks: readonly KnownNetwork[], alone: readonly AloneTask[]): ReadonlyMap<TaskId, string> {
  const tasks = networks.flatMap((network) => network.tasks).filter(({ isWayOut }) => isWayOut);
  return new Map([
    ...alone.map(({ id, address }) => [id, address] as const),
    ...tasks.flatMap(({ id, addresses }) => addresses.filter(isIpv4).map((address) => [id, bare(address)] as const)),
  ]);
}

function hostPortsOf(byTask: OwnTasks['hostPorts'], addresses: ReadonlyMap<TaskId, string>): readonly HostPort[] {
  return [...byTask].flatMap(([id, ports]) => {
    const address = addresses.get(id);
    if (address === undefined) return [];
    return ports.map(({ Protocol: protocol = 'tcp', PublishedPort: published = 0, TargetPort: target = 0 }) => ({
      protocol,
      published,
      address,
      target,
    }));
  });
}

interface Ways {
  readonly out: ReadonlyMap<string, NetworkId>;
  readonly toNames: ReadonlyMap<string, NetworkId>;
}

/**
 * Where each namespace of a task of the node has its way out: the network of published ports, for answers go back through it; else the first that has one. And
 * the first network of those that have none.
 */
function waysOfTasks(all: readonly Facts[], self: Self): Ways {
  const found = new Map<string, { readonly network: NetworkId; readonly isOut: boolean; readonly rank: number }>();
  for (const { network, tasks } of all) {
    // Both ways are of IPv4.
    if (network === undefined || network.Driver !== undefined || !network.Subnets.some(isIpv4)) continue;
    const isOut = !network.Internal;
    for (const task of tasks) {
      if (task.NodeID !== self.nodeId) continue;
      const { namespace, interface: number } = placeOf(task, self);
      // Any that leads out comes before all that do not.
      const rank = (isOut ? 0 : 1_000) + (network.Ingress ? -1 : number);
      if (rank < (found.get(namespace)?.rank ?? Number.POSITIVE_INFINITY))
        found.set(namespace, { network: network.Network, isOut, rank });
    }
  }
  const pick = (isOut: boolean) =>
    new Map([...found].flatMap(([name, one]) => (one.isOut === isOut ? [[name, one.network] as const] : [])));
  return { out: pick(true), toNames: pick(false) };
}

function known(
  network: NetworkFacts,
  { nodes, tasks, services }: Omit<Facts, 'network'>,
  self: Self,
  ways: Ways,
): KnownNetwork {
  const { Network: id, VxlanID: vxlanId, Subnets: subnets, Encrypted, MTU, Internal: isInternal, Ingress } = network;
  const { nodeId } = self;
  const unreachable = new Set(nodes.flatMap(({ ID, LacksNetworks }) => (LacksNetworks ? ID : [])));
  const serving = Map.groupBy(
    tasks.filter(({ IsServing, NodeID }) => IsServing && !unreachable.has(NodeID)),
    ({ ServiceID }) => ServiceID,
  );
  const backends = ({ ID }: ServiceInNetwork, isWanted: (task: TaskInNetwork) => boolean = () => true) =>
    (serving.get(ID) ?? []).filter(isWanted).map(({ Addresses }) => Addresses);
  // What all nodes of the network can carry: each comes to the same.
  const carried = Math.min(
    network.DataPathMTU ?? Number.POSITIVE_INFINITY,
    ...nodes.map(({ DataPathMTU = USUAL_DATA_PATH_MTU }) => DataPathMTU),
  );
  const vxlan = nodes.every(({ DataPathAddr }) => isIpv4(DataPathAddr)) ? VXLAN_OVERHEAD : VXLAN6_OVERHEAD;
  // As in Swarm what the user chose is what the way between nodes carries. Below the least a kernel takes no address.
  const overhead = Encrypted ? TUNNEL_OVERHEAD : vxlan;
  const leastMtu = subnets.every(isIpv4) ? MTUS.least4 : MTUS.least6;
  const isOwn = ({ NodeID }: TaskInNetwork) => NodeID === nodeId;
  const ownBackends = (service: ServiceInNetwork) => backends(service, isOwn);
  const local = tasks.filter(isOwn);
  const others = nodes.flatMap((node) => {
    const way = node.ID === nodeId ? undefined : wayTo(node, Encrypted === true);
    return way === undefined ? [] : [{ ...node, way }];
  });
  const byId = new Map(others.map((node) => [node.ID, node]));
  return {
    id,
    vxlanId,
    subnets,
    mtu: vxlanId === NO_VXLAN && MTU !== undefined ? MTU : Math.max(leastMtu, (MTU ?? carried) - overhead),
    isInternal,
    own: nodes.find(({ ID }) => ID === nodeId)?.Addresses ?? [],
    tasks: local.map((task): LocalTask => {
      const place = placeOf(task, self);
      return {
        id: task.ID,
        ...place,
        addresses: task.Addresses,
        isWayOut: ways.out.get(place.namespace) === id,
        isWayToNames: ways.toNames.get(place.namespace) === id,
      };
    }),
    remote: [
      ...others.map(({ Addresses, way }) => ({ addresses: Addresses, node: way })),
      ...tasks.flatMap(({ NodeID, Addresses }) => {
        const node = byId.get(NodeID);
        return node === undefined ? [] : [{ addresses: Addresses, node: node.way, gateway: node.Addresses }];
      }),
    ],
    services: services.map((service) => ({
      id: service.ID,
      vips: service.VirtualIPs,
      backends: backends(service),
      balance: service.Balance,
    })),
    ...(Encrypted && { peers: others.flatMap(peersOf) }),
    ...(Ingress && {
      published: services.flatMap((service) => portsOf(service, backends(service), ownBackends(service))),
    }),
  };
}

/** Where packets for a node are sent. There is no way to one in an encrypted network whose key is not known. */
function wayTo({ DataPathAddr, TunnelKeys }: NodeInNetwork, isEncrypted: boolean): string | undefined {
  if (!isEncrypted) return DataPathAddr;
  const key = TunnelKeys?.[0];
  return key && tunnelAddress(key.PublicKey);
}

function peersOf({ DataPathAddr: node, TunnelKeys = [] }: NodeInNetwork): readonly TunnelPeer[] {
  return TunnelKeys.map(({ Slot: slot, PublicKey: publicKey }) => ({ slot, publicKey, node }));
}

function portsOf(
  { Ports, Balance: balance }: ServiceInNetwork,
  all: PublishedPort['backends'],
  own: PublishedPort['backends'],
): readonly PublishedPort[] {
  return Ports.map(({ Protocol: protocol, PublishedPort: published, TargetPort: target, Mode }) => ({
    protocol,
    published,
    target,
    backends: Mode === 'local' ? own : all,
    balance,
    keepsClient: Mode !== 'snat',
  }));
}
