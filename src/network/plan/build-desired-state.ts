import {
  DEFAULT_DATA_PATH_MTU,
  DEFAULT_DATA_PATH_PORT,
  type EndpointRecord,
  MIN_DATA_PATH_MTU,
  MTU_LIMITS,
  type NetworkId,
  type NetworkRecord,
  NO_SERVICE,
  type NodeId,
  type NodeInNetwork,
  type NodeNetworkAttachment,
  type ServiceInNetwork,
  type TaskId,
  type TaskInNetwork,
  unicastAddress,
} from '../../model/index.ts';
import { findMetadataClients, findSealedClients, type TaskLimits } from './access-limits.ts';
import type {
  DefaultBridgeTask,
  DesiredNetwork,
  DesiredNetworks,
  DesiredPrimary,
  DesiredService,
  HostPort,
  LocalAllocations,
  LocalTask,
  LocalTunnel,
  PublishedPort,
  RemoteEndpoint,
  TunnelPeer,
} from './desired-state.ts';
import { NO_VXLAN } from './desired-state.ts';
import { memoize } from './memoize.ts';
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
  readonly metadataAddresses?: readonly string[] | undefined;
  /** The tasks that the managers have assigned to this node. */
  readonly assigned?: ReadonlyMap<TaskId, TaskLimits> | undefined;
  /** The nodes that do not respond to this node's probes. */
  readonly unreachableNodes?: ReadonlySet<NodeId>;
}

/** The namespace and interface of a container's endpoint. */
export type ContainerInterface = Pick<
  LocalTask,
  'namespace' | 'interface' | 'hasEngineResolver' | 'needsEngineResolver' | 'otherNameServers'
>;

interface GroupedRecords {
  network: NetworkRecord | undefined;
  readonly nodes: NodeInNetwork[];
  readonly tasks: TaskInNetwork[];
  readonly services: ServiceInNetwork[];
}

export function taskNamespace(owner: string, taskId: string): string {
  return `${owner}-${taskId}`;
}

/** Whether a network attaches its tasks directly to the node's LAN, and gives them a route through its router. */
export function isExternalLan({ Driver, Internal }: NetworkRecord): boolean {
  return !Internal && (Driver?.Name === 'macvlan' || Driver?.Name === 'ipvlan');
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

/**
 * Builds a node's desired state from the managers' records and its local allocations. Networks, endpoints and services
 * whose records have not changed are reused from the previous call.
 */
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
    else if (record.Kind === 'node') group.nodes.push(...withParsedAddresses(record));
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
  const unreachableNodes = [...(self.unreachableNodes ?? [])];
  const networks = all.flatMap(({ network, ...rest }) =>
    // Every node receives the ingress network, but it is not needed until a service publishes a port. The tasks of a
    // removed service need it until they have stopped, and the HTTP proxies probe their peers through it.
    network === undefined ||
    network.Driver !== undefined ||
    (network.Ingress && network.Proxy === undefined && rest.services.length + rest.tasks.length === 0)
      ? []
      : [
          buildNetwork(
            network,
            rest.nodes,
            rest.tasks,
            rest.services,
            self.nodeId,
            localTasks(rest.tasks, self, routes),
            unreachableNodes,
          ),
        ],
  );
  // A task that started while the host had no nft moves from the default bridge to its network.
  const joined = new Set(networks.flatMap(({ tasks }) => tasks.map(({ id }) => id)));
  const defaultBridgeTasks = buildDefaultBridgeTasks(allocations, self.owner).filter(({ id }) => !joined.has(id));
  // The data path port is the same for the whole cluster.
  const port = all.find(({ network }) => network !== undefined)?.network?.DataPathPort ?? DEFAULT_DATA_PATH_PORT;
  const { DataPathAddr = '', PrivateAddr } = nodes.find(({ ID }) => ID === self.nodeId) ?? {};
  const proxy = all.find(({ network }) => network?.Proxy !== undefined)?.network?.Proxy;
  const localEndpoints = all.flatMap(({ tasks }) => tasks.filter(({ NodeID }) => NodeID === self.nodeId));
  const metadataClients = findMetadataClients(localEndpoints, defaultBridgeTasks, self.assigned);
  const sealedClients = findSealedClients(localEndpoints, defaultBridgeTasks, self.assigned);
  return {
    owner: self.owner,
    ...(sealedClients.length > 0 && { sealedClients }),
    ...(metadataClients.length > 0 && { metadataClients }),
    ...(self.metadataAddresses !== undefined && { metadataAddresses: self.metadataAddresses }),
    ...(proxy && { proxyPorts: [proxy.HttpPort, proxy.HttpsPort] }),
    dataPath: {
      address: PrivateAddr ?? DataPathAddr,
      port,
      ...(PrivateAddr !== undefined && { publicAddress: DataPathAddr }),
    },
    tunnels: self.tunnels ?? [],
    // A node behind NAT also accepts VXLAN packets at its private address, so containers must not reach that either.
    members: [...new Set(nodes.flatMap((node) => [node.DataPathAddr, node.PrivateAddr ?? node.DataPathAddr]))],
    networks,
    nodeLocalNetworks: all.flatMap(({ network }) => (network?.Driver === undefined ? [] : network.Network)),
    defaultBridgeTasks,
    keepHostConfigured: allocations.keepHostConfigured === true,
    publishAddresses: self.publishAddresses ?? [],
    hostPorts: buildHostPorts(allocations.hostPorts, reachableAddresses(networks, defaultBridgeTasks), self),
  };
}

/**
 * Returns a node's record with its addresses parsed, or nothing if its data path address is unusable. Nodes choose these
 * values. Managers check them, but they are parsed again here, because they end up in firewall rules and routes.
 */
const withParsedAddresses = memoize((node: NodeInNetwork): readonly NodeInNetwork[] => {
  // The records of local networks have no address.
  if (node.DataPathAddr === '') return [node];
  const { PrivateAddr: reportedPrivateAddr = '', ...others } = node;
  const DataPathAddr = unicastAddress(node.DataPathAddr);
  const PrivateAddr = unicastAddress(reportedPrivateAddr);
  return DataPathAddr === undefined ? [] : [{ ...others, DataPathAddr, ...(PrivateAddr && { PrivateAddr }) }];
});

/** The results of the last call of `buildDefaultBridgeTasks`. These tasks have no records that `memoize` could use. */
const lastDefaultBridgeTasks = new WeakMap<LocalAllocations, ReadonlyMap<string, DefaultBridgeTask>>();

function buildDefaultBridgeTasks(allocations: LocalAllocations, owner: string): readonly DefaultBridgeTask[] {
  const previous = lastDefaultBridgeTasks.get(allocations);
  const tasks = new Map<string, DefaultBridgeTask>();
  for (const [id, address] of allocations.defaultBridgeAddresses) {
    const namespace = taskNamespace(owner, id);
    const task = previous?.get(namespace);
    tasks.set(namespace, task?.address === address ? task : { id, namespace, address });
  }
  lastDefaultBridgeTasks.set(allocations, tasks);
  return [...tasks.values()];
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
  { assigned }: LocalNode,
): readonly HostPort[] {
  return [...byTask].flatMap(([id, ports]) => {
    const address = addresses.get(id);
    if (address === undefined) return [];
    return ports.map(
      ({ Protocol: protocol = 'tcp', PublishedPort: published = 0, TargetPort: target = 0, HostIp }) => ({
        ...(HostIp !== undefined && HostIp !== '0.0.0.0' && { hostAddress: HostIp }),
        ...(assigned?.get(id)?.BlocksIpv6Clients && { isIpv4Only: true }),
        protocol,
        published,
        address,
        target,
      }),
    );
  });
}

interface TaskRoutes {
  /** The network that provides each route, by the task's namespace. */
  readonly defaultRoute: ReadonlyMap<string, NetworkId>;
  readonly ipv6DefaultRoute: ReadonlyMap<string, NetworkId>;
  readonly dnsRoute: ReadonlyMap<string, NetworkId>;
  /** The tasks that are on an external macvlan or ipvlan network. */
  readonly withLanRouter: ReadonlySet<TaskId>;
  readonly withNodeLocalNetwork: ReadonlySet<TaskId>;
}

/**
 * Chooses the networks for each local task's default routes. The ingress network is preferred, because replies must
 * return through it. Otherwise the first non-internal network is used. A task with only internal networks gets a route
 * to the DNS server on the first of them.
 */
function chooseTaskRoutes(all: readonly GroupedRecords[], self: LocalNode): TaskRoutes {
  const tasksOn = (isMatch: (network: NetworkRecord) => boolean) =>
    all.flatMap(({ network, tasks }) =>
      network === undefined || !isMatch(network)
        ? []
        : tasks.filter(({ NodeID }) => NodeID === self.nodeId).map((task) => ({ network, task })),
    );
  const chooseAmong = (isMatch: (network: NetworkRecord) => boolean) => {
    const best = new Map<string, { readonly network: NetworkId; readonly rank: number }>();
    for (const { network, task } of tasksOn((candidate) => candidate.Driver === undefined && isMatch(candidate))) {
      const { namespace, interface: number } = containerInterface(task, self);
      const rank = network.Ingress ? -1 : (task.RouteRank ?? number);
      if (rank < (best.get(namespace)?.rank ?? Number.POSITIVE_INFINITY))
        best.set(namespace, { network: network.Network, rank });
    }
    return new Map([...best].map(([namespace, { network }]) => [namespace, network]));
  };
  const defaultRoute = chooseAmong(({ Internal, Subnets }) => !Internal && Subnets.some(isIpv4));
  const internalRoute = chooseAmong(({ Internal, Subnets }) => Internal && Subnets.some(isIpv4));
  const onLans = tasksOn(isExternalLan);
  const onNodeLocalNetworks = tasksOn(({ Driver }) => Driver !== undefined);
  return {
    defaultRoute,
    ipv6DefaultRoute: chooseAmong(({ Internal, Subnets }) => !Internal && !Subnets.every(isIpv4)),
    dnsRoute: new Map([...internalRoute].filter(([namespace]) => !defaultRoute.has(namespace))),
    withLanRouter: new Set(onLans.map(({ task }) => task.ID)),
    withNodeLocalNetwork: new Set(onNodeLocalNetworks.map(({ task }) => task.ID)),
  };
}

function localTasks(tasks: readonly TaskInNetwork[], self: LocalNode, routes: TaskRoutes): readonly LocalTask[] {
  return tasks
    .filter(({ NodeID }) => NodeID === self.nodeId)
    .map((task) => {
      const container = containerInterface(task, self);
      const { namespace, interface: index, hasEngineResolver, otherNameServers } = container;
      const mayUseEngineNetworks = task.ServiceID === NO_SERVICE || routes.withNodeLocalNetwork.has(task.ID);
      const isVia = (route: TaskRoutes['dnsRoute']) => route.get(namespace) === task.Network;
      // A Docker Engine chooses the default route of a standalone container, and publishes its ports through that route.
      const isEngineRouted = hasEngineResolver === true && task.ServiceID === NO_SERVICE;
      return buildLocalTask(
        task,
        namespace,
        index,
        isVia(routes.defaultRoute) && !isEngineRouted,
        isVia(routes.dnsRoute) || (isVia(routes.defaultRoute) && isEngineRouted),
        task.HasNetAdmin === true || isEngineRouted,
        hasEngineResolver,
        mayUseEngineNetworks || container.needsEngineResolver === true,
        // The node does not forward DNS queries for tasks that are only on internal networks.
        isVia(routes.defaultRoute) ? otherNameServers : undefined,
        isVia(routes.ipv6DefaultRoute) && !isEngineRouted,
        routes.withLanRouter.has(task.ID),
      );
    });
}

const buildLocalTask = memoize(
  (
    { ID: id, Addresses: addresses, IsForwarding: isForwarding, MacAddress: mac }: TaskInNetwork,
    namespace: string,
    index: number,
    hasDefaultRoute: boolean,
    hasDnsRoute: boolean,
    ownsRoutes: boolean,
    hasEngineResolver: true | undefined,
    needsEngineResolver: boolean,
    otherNameServers: readonly string[] | undefined,
    hasIpv6DefaultRoute: boolean,
    hasLanRouter: boolean,
  ): LocalTask => ({
    id,
    namespace,
    interface: index,
    ...(ownsRoutes && { ownsRoutes }),
    ...(isForwarding && { isForwarding }),
    ...(mac !== undefined && { mac }),
    ...(hasEngineResolver && { hasEngineResolver }),
    ...(needsEngineResolver && { needsEngineResolver }),
    ...(otherNameServers && { otherNameServers }),
    ...(hasIpv6DefaultRoute && { hasIpv6DefaultRoute }),
    ...(hasLanRouter && { hasLanRouter }),
    addresses,
    hasDefaultRoute,
    hasDnsRoute,
  }),
);

const buildRemoteNode = memoize((node: NodeInNetwork, isEncrypted: boolean): RemoteEndpoint | undefined => {
  const destination = vxlanDestination(node, isEncrypted);
  if (destination === undefined) return undefined;
  return { addresses: node.Addresses, node: destination, ...(!node.OverlayUnsupported && { nodeId: node.ID }) };
});

const buildRemoteTask = memoize(
  ({ Addresses, NodeID }: TaskInNetwork, host: RemoteEndpoint, isUnreachable: boolean): RemoteEndpoint => ({
    addresses: Addresses,
    node: host.node,
    gateway: host.addresses,
    nodeId: NodeID,
    ...(isUnreachable && { isUnreachable }),
  }),
);

const buildService = memoize((record: ServiceInNetwork, serving: readonly TaskInNetwork[], nodeId: NodeId) => {
  const backends = serving.map(({ Addresses }) => Addresses);
  const local = serving.filter(({ NodeID }) => NodeID === nodeId).map(({ Addresses }) => Addresses);
  const service: DesiredService = { id: record.ID, vips: record.VirtualIPs, backends, balance: record.Balance };
  return { service, ports: buildPublishedPorts(record, backends, local) };
});

const buildNetwork = memoize(
  (
    network: NetworkRecord,
    nodes: readonly NodeInNetwork[],
    tasks: readonly TaskInNetwork[],
    services: readonly ServiceInNetwork[],
    nodeId: NodeId,
    local: readonly LocalTask[],
    unreachableNodes: readonly NodeId[],
  ): DesiredNetwork => {
    const { Network: id, VxlanID: vxlanId, Subnets: subnets, Encrypted, MTU, Internal: isInternal, Ingress } = network;
    const self = nodes.find(({ ID }) => ID === nodeId);
    // A VXLAN device sends to one address family only, and the kernel rejects an entry of the other.
    const isOtherFamily = ({ ID, DataPathAddr }: NodeInNetwork) =>
      !Encrypted &&
      self !== undefined &&
      ID !== nodeId &&
      isIpv4(DataPathAddr) !== isIpv4(self.PrivateAddr ?? self.DataPathAddr);
    const unsupported = new Set(
      nodes.filter((node) => node.OverlayUnsupported || isOtherFamily(node)).map(({ ID }) => ID),
    );
    const serving = Map.groupBy(
      tasks.filter(({ IsServing, NodeID }) => IsServing && !unsupported.has(NodeID)),
      ({ ServiceID }) => ServiceID,
    );
    const built = services.map((service) => buildService(service, serving.get(service.ID) ?? [], nodeId));
    // Use the smallest data path MTU in the network, so that all nodes compute the same value.
    const smallestMtu = Math.min(
      network.DataPathMTU ?? Number.POSITIVE_INFINITY,
      ...nodes.map(({ DataPathMTU = DEFAULT_DATA_PATH_MTU }) => DataPathMTU),
    );
    const dataPathMtu = Math.max(MIN_DATA_PATH_MTU, smallestMtu);
    const vxlan = nodes.every(({ DataPathAddr }) => isIpv4(DataPathAddr)) ? VXLAN_OVERHEAD : VXLAN6_OVERHEAD;
    // As in Swarm, the user's MTU option describes the data path, so the overhead is subtracted from it. The kernel
    // rejects addresses on a link below the minimum MTU.
    const overhead = Encrypted ? TUNNEL_OVERHEAD : vxlan;
    const minMtu = subnets.every(isIpv4) ? MTU_LIMITS.minIpv4 : MTU_LIMITS.minIpv6;
    const others = new Map<NodeId, RemoteEndpoint>();
    for (const node of nodes) {
      const endpoint = node === self || isOtherFamily(node) ? undefined : buildRemoteNode(node, Encrypted === true);
      if (endpoint !== undefined) others.set(node.ID, endpoint);
    }
    const unreachable = new Set(unreachableNodes);
    const remote = [...others.values()];
    for (const task of tasks) {
      const host = others.get(task.NodeID);
      if (host !== undefined) remote.push(buildRemoteTask(task, host, !task.IsServing && unreachable.has(task.NodeID)));
    }
    const primaries = buildPrimaries(tasks);
    return {
      id,
      vxlanId,
      subnets,
      mtu: vxlanId === NO_VXLAN && MTU !== undefined ? MTU : Math.max(minMtu, (MTU ?? dataPathMtu) - overhead),
      isInternal,
      nodeAddresses: self?.Addresses ?? [],
      tasks: local,
      remote,
      services: built.map(({ service }) => service),
      ...(primaries.length > 0 && { primaries }),
      ...(Encrypted && { peers: nodes.filter(({ ID }) => others.has(ID)).flatMap(tunnelPeers) }),
      ...(Ingress && { published: built.flatMap(({ ports }) => ports) }),
    };
  },
);

function buildPrimaries(tasks: readonly TaskInNetwork[]): readonly DesiredPrimary[] {
  const withRole = tasks.filter(({ Role }) => Role !== undefined);
  return [...Map.groupBy(withRole, ({ ServiceID }) => ServiceID).values()].flatMap((members) => {
    const [primary, second] = members.filter(({ Role }) => Role === 'primary');
    // The two records of a change of the primary can arrive in separate messages.
    if (primary === undefined || second !== undefined) return [];
    const others = members.filter((member) => member !== primary);
    return { taskId: primary.ID, standbys: others.flatMap(({ Addresses }) => Addresses.map(stripPrefixLength)) };
  });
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
  { Ports, Balance: balance, BlocksIpv6Clients }: ServiceInNetwork,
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
    ...(BlocksIpv6Clients && { isIpv4Only: true }),
  }));
}
