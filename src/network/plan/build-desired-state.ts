import {
  DEFAULT_DATA_PATH_MTU,
  DEFAULT_DATA_PATH_PORT,
  type EndpointRecord,
  MTU_LIMITS,
  type NetworkId,
  type NetworkRecord,
  type NodeId,
  type NodeInNetwork,
  type NodeNetworkAttachment,
  type ServiceInNetwork,
  type TaskId,
  type TaskInNetwork,
} from '../../model/index.ts';
import type {
  DefaultBridgeTask,
  DesiredNetwork,
  DesiredNetworks,
  HostPort,
  LocalAllocations,
  LocalTask,
  LocalTunnel,
  PublishedPort,
  TunnelPeer,
} from './desired-state.ts';
import { NO_VXLAN } from './desired-state.ts';
import { isIpv4, stripPrefixLength } from './names.ts';
import { TUNNEL_OVERHEAD, tunnelAddress, VXLAN6_OVERHEAD } from './wireguard.ts';

/** The VXLAN overhead per packet on an unencrypted IPv4 data path, in bytes. */
const VXLAN_OVERHEAD = 50;

export interface LocalNode {
  readonly owner: string;
  readonly nodeId: NodeId;
  readonly tunnels?: readonly LocalTunnel[] | undefined;
  /** The containers by address, for an engine that creates their namespaces itself. */
  readonly containers?: ReadonlyMap<string, ContainerInterface>;
  readonly publishAddresses?: readonly string[];
  /** The nodes that do not respond to this node's probes. */
  readonly unreachableNodes?: ReadonlySet<NodeId>;
}

/** The namespace and interface of a container's endpoint. */
export type ContainerInterface = Pick<LocalTask, 'namespace' | 'interface' | 'hasEngineResolver' | 'otherNameServers'>;

interface GroupedRecords {
  network: NetworkRecord | undefined;
  readonly nodes: NodeInNetwork[];
  readonly tasks: TaskInNetwork[];
  readonly services: ServiceInNetwork[];
}

export function taskNamespace(owner: string, taskId: string): string {
  return `${owner}-${taskId}`;
}

/** Returns the WireGuard public keys that the records list for this node. */
export function localTunnelKeys(records: Iterable<EndpointRecord>, nodeId: NodeId): ReadonlySet<string> {
  const keys = new Set<string>();
  for (const record of records)
    if (record.Kind === 'node' && record.ID === nodeId)
      for (const { PublicKey } of record.TunnelKeys ?? []) keys.add(PublicKey);
  return keys;
}

/** Returns the endpoints of a node's tasks, one per task and network. */
export function localTaskEndpoints(
  records: ReadonlyMap<string, EndpointRecord>,
  nodeId: NodeId,
): readonly TaskInNetwork[] {
  return [...records.values()].filter((record) => record.Kind === 'task').filter(({ NodeID }) => NodeID === nodeId);
}

/** Returns a node's own endpoints, one for each network in which it has addresses. */
export function localNodeEndpoints(
  records: ReadonlyMap<string, EndpointRecord>,
  nodeId: NodeId,
): readonly NodeNetworkAttachment[] {
  return [...records.values()].flatMap((record) => {
    if (record.Kind !== 'node' || record.ID !== nodeId || record.Addresses.length === 0) return [];
    const network = records.get(record.Network);
    return network?.Kind === 'network' ? [{ network, addresses: record.Addresses }] : [];
  });
}

function containerInterface(
  { ID, Interface, Addresses: [first = ''] }: TaskInNetwork,
  { owner, containers }: LocalNode,
): ContainerInterface {
  return containers?.get(stripPrefixLength(first)) ?? { namespace: taskNamespace(owner, ID), interface: Interface };
}

/** Builds a node's desired state from the managers' records and its local allocations, in linear time. */
export function buildDesiredState(
  records: Iterable<EndpointRecord>,
  self: LocalNode,
  allocations: LocalAllocations,
): DesiredNetworks {
  const byNetwork = new Map<NetworkId, GroupedRecords>();
  for (const record of records) {
    const group = byNetwork.get(record.Network) ?? { network: undefined, nodes: [], tasks: [], services: [] };
    byNetwork.set(record.Network, group);
    if (record.Kind === 'network') group.network = record;
    else if (record.Kind === 'node') group.nodes.push(record);
    else if (record.Kind === 'task') group.tasks.push(record);
    else group.services.push(record);
  }
  const all = [...byNetwork.values()];
  // Only overlay networks count. A node without one does not block its containers from the data path port, so it must
  // not be trusted.
  const nodes = all.flatMap(({ network, nodes }) =>
    network?.Driver === undefined && network?.VxlanID !== NO_VXLAN ? nodes : [],
  );
  const routes = chooseTaskRoutes(all, self);
  const networks = all.flatMap(({ network, ...rest }) =>
    // Every node receives the ingress network, but it is not needed until a service publishes a port. The tasks of a
    // removed service need it until they have stopped.
    network === undefined ||
    network.Driver !== undefined ||
    (network.Ingress && rest.services.length + rest.tasks.length === 0)
      ? []
      : [buildNetwork(network, rest, self, routes)],
  );
  // A task that started while the host had no nft moves from the default bridge to its network.
  const joined = new Set(networks.flatMap(({ tasks }) => tasks.map(({ id }) => id)));
  const defaultBridgeTasks = [...allocations.defaultBridgeAddresses]
    .filter(([id]) => !joined.has(id))
    .map(([id, address]): DefaultBridgeTask => ({ id, namespace: taskNamespace(self.owner, id), address }));
  // The data path port is the same for the whole cluster.
  const port = all.find(({ network }) => network !== undefined)?.network?.DataPathPort ?? DEFAULT_DATA_PATH_PORT;
  return {
    owner: self.owner,
    dataPath: { address: nodes.find(({ ID }) => ID === self.nodeId)?.DataPathAddr ?? '', port },
    tunnels: self.tunnels ?? [],
    members: [...new Set(nodes.map(({ DataPathAddr }) => DataPathAddr))],
    networks,
    nodeLocalNetworks: all.flatMap(({ network }) => (network?.Driver === undefined ? [] : network.Network)),
    defaultBridgeTasks,
    keepHostConfigured: allocations.keepHostConfigured === true,
    publishAddresses: self.publishAddresses ?? [],
    hostPorts: buildHostPorts(allocations.hostPorts, reachableAddresses(networks, defaultBridgeTasks)),
  };
}

/** Returns the address at which the host reaches each task. */
function reachableAddresses(
  networks: readonly DesiredNetwork[],
  defaultBridgeTasks: readonly DefaultBridgeTask[],
): ReadonlyMap<TaskId, string> {
  const tasks = networks.flatMap((network) => network.tasks).filter(({ hasDefaultRoute }) => hasDefaultRoute);
  return new Map([
    ...defaultBridgeTasks.map(({ id, address }) => [id, address] as const),
    ...tasks.flatMap(({ id, addresses }) =>
      addresses.filter(isIpv4).map((address) => [id, stripPrefixLength(address)] as const),
    ),
  ]);
}

function buildHostPorts(
  byTask: LocalAllocations['hostPorts'],
  addresses: ReadonlyMap<TaskId, string>,
): readonly HostPort[] {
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

interface TaskRoutes {
  readonly defaultRoute: ReadonlyMap<string, NetworkId>;
  readonly dnsRoute: ReadonlyMap<string, NetworkId>;
}

/**
 * Chooses the network for each local task's default route. The ingress network is preferred, because replies must
 * return through it. Otherwise the first non-internal network is used. A task with only internal networks gets a route
 * to the DNS server on the first of them.
 */
function chooseTaskRoutes(all: readonly GroupedRecords[], self: LocalNode): TaskRoutes {
  const found = new Map<string, { readonly network: NetworkId; readonly isExternal: boolean; readonly rank: number }>();
  for (const { network, tasks } of all) {
    // Both routes are IPv4.
    if (network === undefined || network.Driver !== undefined || !network.Subnets.some(isIpv4)) continue;
    const isExternal = !network.Internal;
    for (const task of tasks) {
      if (task.NodeID !== self.nodeId) continue;
      const { namespace, interface: number } = containerInterface(task, self);
      // External networks rank before internal ones.
      const rank = (isExternal ? 0 : 1_000) + (network.Ingress ? -1 : number);
      if (rank < (found.get(namespace)?.rank ?? Number.POSITIVE_INFINITY))
        found.set(namespace, { network: network.Network, isExternal, rank });
    }
  }
  const pick = (isExternal: boolean) =>
    new Map(
      [...found].flatMap(([name, choice]) =>
        choice.isExternal === isExternal ? [[name, choice.network] as const] : [],
      ),
    );
  return { defaultRoute: pick(true), dnsRoute: pick(false) };
}

function buildNetwork(
  network: NetworkRecord,
  { nodes, tasks, services }: Omit<GroupedRecords, 'network'>,
  self: LocalNode,
  routes: TaskRoutes,
): DesiredNetwork {
  const { Network: id, VxlanID: vxlanId, Subnets: subnets, Encrypted, MTU, Internal: isInternal, Ingress } = network;
  const { nodeId } = self;
  const unreachable = new Set(nodes.flatMap(({ ID, OverlayUnsupported }) => (OverlayUnsupported ? ID : [])));
  const serving = Map.groupBy(
    tasks.filter(({ IsServing, NodeID }) => IsServing && !unreachable.has(NodeID)),
    ({ ServiceID }) => ServiceID,
  );
  const backends = ({ ID }: ServiceInNetwork, predicate: (task: TaskInNetwork) => boolean = () => true) =>
    (serving.get(ID) ?? []).filter(predicate).map(({ Addresses }) => Addresses);
  // Use the smallest data path MTU in the network, so that all nodes compute the same value.
  const dataPathMtu = Math.min(
    network.DataPathMTU ?? Number.POSITIVE_INFINITY,
    ...nodes.map(({ DataPathMTU = DEFAULT_DATA_PATH_MTU }) => DataPathMTU),
  );
  const vxlan = nodes.every(({ DataPathAddr }) => isIpv4(DataPathAddr)) ? VXLAN_OVERHEAD : VXLAN6_OVERHEAD;
  // As in Swarm, the user's MTU option describes the data path, so the overhead is subtracted from it. The kernel
  // rejects addresses on a link below the minimum MTU.
  const overhead = Encrypted ? TUNNEL_OVERHEAD : vxlan;
  const minMtu = subnets.every(isIpv4) ? MTU_LIMITS.minIpv4 : MTU_LIMITS.minIpv6;
  const isLocal = ({ NodeID }: TaskInNetwork) => NodeID === nodeId;
  const localBackends = (service: ServiceInNetwork) => backends(service, isLocal);
  const local = tasks.filter(isLocal);
  const others = nodes.flatMap((node) => {
    const destination = node.ID === nodeId ? undefined : vxlanDestination(node, Encrypted === true);
    return destination === undefined ? [] : [{ ...node, destination }];
  });
  const byId = new Map(others.map((node) => [node.ID, node]));
  return {
    id,
    vxlanId,
    subnets,
    mtu: vxlanId === NO_VXLAN && MTU !== undefined ? MTU : Math.max(minMtu, (MTU ?? dataPathMtu) - overhead),
    isInternal,
    nodeAddresses: nodes.find(({ ID }) => ID === nodeId)?.Addresses ?? [],
    tasks: local.map((task): LocalTask => {
      const container = containerInterface(task, self);
      return {
        id: task.ID,
        ...container,
        addresses: task.Addresses,
        hasDefaultRoute: routes.defaultRoute.get(container.namespace) === id,
        hasDnsRoute: routes.dnsRoute.get(container.namespace) === id,
      };
    }),
    remote: [
      ...others.map(({ Addresses, destination }) => ({ addresses: Addresses, node: destination })),
      ...tasks.flatMap(({ NodeID, Addresses, IsServing }) => {
        const node = byId.get(NodeID);
        if (node === undefined) return [];
        const endpoint = { addresses: Addresses, node: node.destination, gateway: node.Addresses, nodeId: NodeID };
        return [
          !IsServing && self.unreachableNodes?.has(NodeID) ? { ...endpoint, isUnreachable: true as const } : endpoint,
        ];
      }),
    ],
    services: services.map((service) => ({
      id: service.ID,
      vips: service.VirtualIPs,
      backends: backends(service),
      balance: service.Balance,
    })),
    ...(Encrypted && { peers: others.flatMap(tunnelPeers) }),
    ...(Ingress && {
      published: services.flatMap((service) => buildPublishedPorts(service, backends(service), localBackends(service))),
    }),
  };
}

/** Returns the VXLAN destination for a node. On an encrypted network, a node whose key is unknown is unreachable. */
function vxlanDestination({ DataPathAddr, TunnelKeys }: NodeInNetwork, isEncrypted: boolean): string | undefined {
  if (!isEncrypted) return DataPathAddr;
  const key = TunnelKeys?.[0];
  return key && tunnelAddress(key.PublicKey);
}

function tunnelPeers({ DataPathAddr: node, TunnelKeys = [] }: NodeInNetwork): readonly TunnelPeer[] {
  return TunnelKeys.map(({ Slot: slot, PublicKey: publicKey }) => ({ slot, publicKey, node }));
}

function buildPublishedPorts(
  { Ports, Balance: balance }: ServiceInNetwork,
  all: PublishedPort['backends'],
  local: PublishedPort['backends'],
): readonly PublishedPort[] {
  return Ports.map(({ Protocol: protocol, PublishedPort: published, TargetPort: target, Mode }) => ({
    protocol,
    published,
    target,
    backends: Mode === 'local' ? local : all,
    balance,
    preservesClientIp: Mode !== 'snat',
  }));
}
