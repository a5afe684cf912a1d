import { fnv1a64, RucheError } from '../../../base/index.ts';
import {
  awaitsCallers,
  awaitsPreStop,
  calleesInStack,
  checkedPorts,
  isLoadingDump,
  isPrimary,
  taskRouting,
} from '../../../control/index.ts';
import { isSoleReplica } from '../../../control/replicas/tasks/index.ts';
import {
  ACME_ACCOUNT_ID,
  allowedRanges,
  balancingAlgorithmOf,
  blocksIpv6Clients,
  candidateNodes,
  compareStates,
  DEFAULT_DATA_PATH_PORT,
  dataPathAddressOf,
  dnsZoneOf,
  type EndpointRecord,
  equalCanonical,
  expandContainer,
  failsReadiness,
  forwardsPackets,
  hasComposeStartup,
  hasNetAdmin,
  hasPrimaryProbe,
  hostnamePatternOf,
  INGRESS,
  isClusterWide,
  isEncrypted,
  isIngressNode,
  isPredefinedNetwork,
  isReady,
  isSingleAddress,
  isTerminal,
  liveRevisionOf,
  MAX_HOSTNAME_LENGTH,
  MIN_DATA_PATH_MTU,
  MTU_OPTION,
  meshModeOf,
  type Network,
  type NetworkAttachment,
  type NetworkId,
  type NetworkSpec,
  type Node,
  type NodeDriver,
  type NodeId,
  overlaps,
  type PortConfig,
  type ProxySettings,
  type PublishedPortRecord,
  parsePrefix,
  pathMtuOf,
  proxySettings,
  publishesUnhealthyTasks,
  requestedVxlanIds,
  type Service,
  type ServiceId,
  type ServiceSpec,
  type StoredStack,
  servedRoutes,
  stackRevisionId,
  type Task,
  type TaskInNetwork,
  taskNetworks,
  taskTemplateContext,
  unicastAddress,
  upstreamNameServers,
  yieldsPorts,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { awaitedRouteRecords, isChangingMode } from './mode-changes.ts';

/** The length of the short container ID, which is also the container's default hostname. */
const CONTAINER_ID_LENGTH = 12;
const ID_LENGTH = 25;
/** The label in which `docker stack deploy` stores the name of the stack. */
const STACK_LABEL = 'com.docker.stack.namespace';

/** Returns the record of a network, or `undefined` if it has not been allocated yet. */
export function networkRecord(view: View, { ID, Spec, Allocated }: Network): EndpointRecord | undefined {
  const [VxlanID = 0] = requestedVxlanIds(Allocated?.Options);
  if (Allocated === undefined) return undefined;
  const MTU = Number(Spec.Options?.[MTU_OPTION] ?? 0);
  const proxy = Spec.Ingress === true ? proxyOfRecord(view) : undefined;
  const DataPathMTU = dataPathMtuOf(view, Spec);
  return {
    Kind: 'network',
    Network: ID,
    Name: Spec.Name ?? '',
    VxlanID,
    DataPathPort: view.cluster()?.DataPathPort || DEFAULT_DATA_PATH_PORT,
    Subnets: (Allocated?.IPAM.Config ?? []).flatMap(({ Subnet = '' }) => (Subnet === '' ? [] : [Subnet])),
    ...(MTU > 0 && { MTU }),
    ...(DataPathMTU !== undefined && { DataPathMTU }),
    Internal: Spec.Internal === true,
    Ingress: Spec.Ingress === true,
    ...(proxy && { Proxy: proxy }),
    ...(isClusterWide(Spec)
      ? isEncrypted(Spec, view.cluster()?.Spec) && { Encrypted: true }
      : { Driver: nodeDriver(Spec) }),
  };
}

function dataPathMtuOf(view: View, spec: NetworkSpec): number | undefined {
  const limit = isClusterWide(spec) ? pathMtuOf(view.cluster()?.Spec) : undefined;
  if (spec.Ingress !== true) return limit;
  return Math.max(MIN_DATA_PATH_MTU, Math.min(view.smallestDataPathMtu(), limit ?? Number.POSITIVE_INFINITY));
}

/** Proxies start only once the ACME account exists. The leader can therefore rely on each running proxy to pass a challenge. */
function proxyOfRecord(view: View): ProxySettings | undefined {
  const settings = proxySettings(view.cluster()?.Spec);
  const account = view.get('acmeAccount', ACME_ACCOUNT_ID);
  if (settings === undefined || account === undefined) return undefined;
  const NodeAddresses = addressesInRanges(view, view.list('node'));
  const Zone = dnsZoneOf(view.cluster()?.Spec, view.list('node'));
  const proxy = {
    ...settings,
    AcmeThumbprint: account.Spec.Thumbprint,
    ...(NodeAddresses.length > 0 && { NodeAddresses }),
    ...(Zone && { Zone }),
  };
  if (settings.FloatingAddress === undefined) return proxy;
  const nodes = candidateNodes(view.cluster()?.Spec, view.list('node'));
  return { ...proxy, Candidates: nodes.map(({ ID, Spec }) => ({ ID, IsDrained: Spec.Availability === 'drain' })) };
}

/**
 * Returns the addresses of these nodes that the proxies must exclude from an allowed or trusted range. No others are sent, because
 * each change of the list resends it to all nodes.
 */
export function addressesInRanges(view: View, nodes: Iterable<Node | undefined>): readonly string[] {
  const trusted = proxySettings(view.cluster()?.Spec)?.TrustedProxies.filter((range) => !isSingleAddress(range)) ?? [];
  const allowed = [...view.find('service', 'has', 'allowedRange')].flatMap(allowedRanges);
  const ranges = [...new Set([...trusted, ...allowed])].flatMap((range) => parsePrefix(range) ?? []);
  if (ranges.length === 0) return [];
  const isInRange = (address: string) => {
    const prefix = parsePrefix(`${address}/${address.includes(':') ? 128 : 32}`);
    return prefix === undefined || ranges.some((range) => overlaps(range, prefix));
  };
  const reported = new Set([...nodes].flatMap(reportedAddresses));
  return [...reported]
    .flatMap((address) => unicastAddress(address) ?? [])
    .filter(isInRange)
    .sort();
}

/** Returns the addresses under which the cluster knows a node. They have not been validated. */
export function reportedAddresses(node: Node | undefined): readonly string[] {
  const { Address, PrivateAddr } = node?.Description?.Internal?.DataPath ?? {};
  return [node?.Status.Addr, Address, PrivateAddr].filter((address) => address !== undefined);
}

function nodeDriver({ Driver: Name = '', ConfigFrom, EnableIPv6, IPAM, Options }: NetworkSpec): NodeDriver {
  if (ConfigFrom?.Network !== undefined) return { Name, ConfigFrom: ConfigFrom.Network };
  return { Name, ...(EnableIPv6 && { EnableIPv6 }), ...(IPAM && { IPAM }), ...(Options && { Options }) };
}

/**
 * Returns the records of a node before and after a change, without those that cannot have changed. A node may be on
 * hundreds of networks, and most writes attach it to one of them or detach it.
 */
export function changedNodeRecords(
  view: View,
  before: Node,
  after: Node,
): readonly [readonly EndpointRecord[], readonly EndpointRecord[]] {
  // Apart from the attachments, `nodeRecords` reads only these fields of a node.
  const isSameHost =
    before.Description === after.Description && before.Spec === after.Spec && before.Status.Addr === after.Status.Addr;
  if (!isSameHost) return [nodeRecords(view, before), nodeRecords(view, after)];
  const [earlier = [], later = []] = [before.Internal.Attachments, after.Internal.Attachments];
  if (earlier === later) return [[], []];
  const replaced = new Map(earlier.map((attachment) => [attachment.Network, attachment]));
  const added: NetworkAttachment[] = [];
  for (const attachment of later) {
    const isSame = equalCanonical(replaced.get(attachment.Network)?.Addresses, attachment.Addresses);
    if (isSame) replaced.delete(attachment.Network);
    else added.push(attachment);
  }
  return [nodeRecords(view, before, [...replaced.values()]), nodeRecords(view, after, added)];
}

/** Returns one record for each of the node's attachments. Records for encrypted networks include its tunnel keys. */
export function nodeRecords(
  view: View,
  node: Node,
  attachments: readonly NetworkAttachment[] = node.Internal.Attachments ?? [],
): readonly EndpointRecord[] {
  if (attachments.length === 0) return [];
  const { ID, Description } = node;
  // `ruche status` names the nodes that have no usable address.
  const DataPathAddr = dataPathAddressOf(node);
  if (DataPathAddr === undefined) return [];
  const { MTU: reportedMtu, PrivateAddr: reportedPrivateAddr = '' } = Description?.Internal?.DataPath ?? {};
  const PrivateAddr = unicastAddress(reportedPrivateAddr);
  const DataPathMTU = reportedMtu === undefined ? undefined : Math.max(MIN_DATA_PATH_MTU, reportedMtu);
  const { TunnelKeys, OverlayUnsupported } = Description?.Internal ?? {};
  const proxyNetwork = isIngressNode(view.cluster()?.Spec, node) ? findIngressId(view) : undefined;
  return attachments.map(({ Network, Addresses }) => {
    const includeKeys =
      TunnelKeys !== undefined && isEncrypted(view.get('network', Network)?.Spec ?? {}, view.cluster()?.Spec);
    const optionalFields = {
      ...(PrivateAddr !== undefined && { PrivateAddr }),
      ...(DataPathMTU !== undefined && { DataPathMTU }),
      ...(OverlayUnsupported && { OverlayUnsupported }),
      ...(includeKeys && { TunnelKeys }),
      ...(Network === proxyNetwork && { RunsProxy: true as const }),
    };
    return { Kind: 'node', Network, ID, Addresses, DataPathAddr, ...optionalFields };
  });
}

/**
 * Returns one record for each of the task's networks, from assignment until the task reaches a terminal state. Other
 * nodes thus learn its location before it starts, unless a large cluster delays the broadcast.
 */
export function taskRecords(view: View, task: Task): readonly EndpointRecord[] {
  const { ID, NodeID, ServiceID, Slot, Status, NetworksAttachments = [], Internal } = task;
  if (NodeID === undefined || isTerminal(Status.State) || compareStates(Status.State, 'assigned') < 0) return [];
  const canServe = isReady(Status) && !isLoadingDump(view, task);
  const Role = memberRole(view, task);
  const IsServing = canServe && !isWithdrawn(view, task) && Role !== 'standby';
  const { ContainerID, Names } = Internal.Attachment ?? { ContainerID: Status.ContainerStatus?.ContainerID };
  if (NetworksAttachments.length === 0) return [];
  const isEarly = isPublishedEarly(view, task);
  const hasNames = IsServing || isEarly || Role !== undefined;
  const Container = hasNames && ContainerID ? ContainerID.slice(0, CONTAINER_ID_LENGTH) : undefined;
  const Hostname = hostnameOf(view, task, NodeID);
  const NameServers = nameServersOf(view, task);
  const privileges = privilegesOf(view, task);
  const Http = httpOf(view, task);
  const resolvesToSelf = Role === undefined && hasComposeStartup(view.get('service', ServiceID)?.Spec ?? {});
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
    // The compact encoding needs the fields above in this order.
    ...(Http !== undefined && Network === findIngressId(view) && { Http }),
    ...privileges,
    ...(Role !== undefined && { Role }),
    ...(resolvesToSelf && { ResolvesToSelf: true }),
    ...(isEarly && { IsPublishedEarly: true }),
    ...(Hostname !== undefined && { Hostname }),
    ...(Names !== undefined && { Names }),
    ...(NameServers !== undefined && { NameServers }),
  }));
}

function isWithdrawn(view: View, task: Task): boolean {
  return task.DesiredState !== 'running' && !awaitsPreStop(view, task) && !awaitsCallers(task);
}

function memberRole(view: View, task: Task): TaskInNetwork['Role'] {
  if (!hasPrimaryProbe(view.template(task.ServiceID, task.Internal.SpecVersion)?.Spec.ContainerSpec)) return undefined;
  if (!isWithdrawn(view, task)) return isPrimary(view, task) ? 'primary' : 'standby';
  return compareStates(task.Status.State, 'starting') >= 0 ? 'stopping' : undefined;
}

function httpOf(view: View, task: Task): TaskInNetwork['Http'] {
  const service = view.get('service', task.ServiceID);
  const routing = service && taskRouting(view, service, task);
  if (service === undefined || routing === undefined) return undefined;
  // A new version must not break any route. A restart or a rollback must bring back the routes that did work.
  const isNewVersion = task.Internal.ByUpdate === true && service.Internal.SpecRestoredAt === undefined;
  return {
    Targets: routing.targets,
    Ports: checkedPorts(view, service, task),
    Version: task.Internal.SpecVersion,
    ...(isNewVersion && { NeedsAllPorts: true }),
    ...(routing.origins.length > 0 && { ProbeOrigins: routing.origins }),
  };
}

function privilegesOf(view: View, { ServiceID, Internal }: Task): Pick<TaskInNetwork, 'HasNetAdmin' | 'IsForwarding'> {
  if (!hasNetAdmin(view.template(ServiceID, Internal.SpecVersion)?.Spec.ContainerSpec)) return {};
  const service = view.get('service', ServiceID);
  return { HasNetAdmin: true, ...(service !== undefined && forwardsPackets(service.Spec) && { IsForwarding: true }) };
}

function isPublishedEarly(view: View, task: Task): boolean {
  const { ServiceID, Status } = task;
  const isUnready = Status.State === 'running' && Status.IsFailing !== true && failsReadiness(Status);
  if (!(Status.State === 'starting' || isUnready) || isWithdrawn(view, task)) return false;
  // The members of a clustered application may have to resolve each other before they open their ports.
  const { Ports, Readiness, Release } = Status.Probes ?? {};
  if (Release !== undefined) return true;
  if (Ports !== undefined && (Readiness === undefined || Readiness.State === 'passing')) return true;
  const service = view.get('service', ServiceID);
  return service !== undefined && publishesUnhealthyTasks(service.Spec);
}

/** Returns the hostname of a service's task, as its agent expands it, unless that is the ID of its container. */
function hostnameOf(view: View, task: Task, NodeID: NodeId): string | undefined {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  const text = template?.Spec.ContainerSpec?.Hostname;
  if (template === undefined || !text) return task.Internal.Hostname;
  const context = taskTemplateContext(
    { ...task, NodeID, HasSlot: task.Internal.HasSlot },
    template,
    view.get('node', NodeID)?.Description ?? {},
  );
  try {
    const hostname = expandContainer({ Hostname: text }, context).Hostname ?? '';
    return hostname === '' || hostname.length > MAX_HOSTNAME_LENGTH ? undefined : hostname;
  } catch (error) {
    // The agent reports the same error on the task.
    if (error instanceof RucheError) return undefined;
    throw error;
  }
}

function nameServersOf(
  view: View,
  { ServiceID, Internal, NetworksAttachments = [] }: Task,
): readonly string[] | undefined {
  if (Internal.Attachment !== undefined) return Internal.Attachment.NameServers;
  const container = view.template(ServiceID, Internal.SpecVersion)?.Spec.ContainerSpec;
  const configured = container?.DNSConfig?.Nameservers ?? [];
  const addresses = NetworksAttachments.flatMap(({ Addresses }) => Addresses);
  return upstreamNameServers(configured, addresses, hasNetAdmin(container));
}

/** Returns one record for each network on which the service has a VIP or routes, or that its spec references. */
export function serviceRecords(
  view: View,
  service: Service,
  ingress: NetworkId | undefined,
): readonly EndpointRecord[] {
  const { ID, Spec, Endpoint } = service;
  const addresses = new Map<NetworkId, string[]>();
  const aliases = new Map<string, readonly string[]>();
  for (const { Target = '', Aliases = [] } of taskNetworks(Spec)) {
    if (isPredefinedNetwork(Target)) continue;
    aliases.set(Target, [...(aliases.get(Target) ?? []), ...Aliases]);
    // The target was resolved to a network ID when the spec was accepted.
    addresses.set(Target as NetworkId, []);
  }
  for (const { NetworkID, Addr } of Endpoint?.VirtualIPs ?? [])
    if (Addr !== '') addresses.set(NetworkID, [...(addresses.get(NetworkID) ?? []), Addr]);
  const Routes = servedRoutes(service);
  if (Routes.length > 0 && ingress !== undefined && !addresses.has(ingress)) addresses.set(ingress, []);
  const Balance = balancingAlgorithmOf(Spec);
  const Stack = Spec.Labels?.[STACK_LABEL];
  const Hostname = hostnamePatternOf(ID, Spec);
  return [...addresses].map(([Network, VirtualIPs]) => {
    const Names = [Spec.Name ?? '', ...(aliases.get(Network) ?? [])];
    const Ports = Network === ingress ? (Endpoint?.Ports ?? []).flatMap((port) => publishedPort(Spec, port)) : [];
    const optionalFields = {
      ...(Stack && { Stack }),
      ...(Hostname !== undefined && { Hostname }),
      ...(Ports.length > 0 && yieldsPorts(Spec.Labels) && { YieldsPorts: true as const }),
      ...(Ports.length > 0 && blocksIpv6Clients(view, Spec) && { BlocksIpv6Clients: true as const }),
      ...(Network === ingress && Routes.length > 0 && { Routes, ...replacementOf(view, service) }),
    };
    return { Kind: 'service', Network, ID, Names, VirtualIPs, Balance, Ports, ...optionalFields };
  });
}

function replacementOf(view: View, service: Service) {
  const awaitsReplacement = isAwaited(view, service) || isChangingMode(view, service);
  return {
    ...(awaitsReplacement && { AwaitsReplacement: true as const }),
    ...(awaitsDependency(view, service) && { AwaitsDependency: true as const }),
  };
}

function awaitsDependency(view: View, service: Service): boolean {
  const absent = siblingsOf(view, service).filter((other) => isSoleReplica(other.Spec) && isAwaited(view, other));
  if (absent.length === 0) return false;
  const callees = calleesInStack(view, service.Spec.Labels?.[STACK_LABEL] ?? '')(service);
  return absent.some(({ Spec }) => callees.has(Spec.Name ?? ''));
}

/** Returns the services with routes whose requests wait while a service is replaced. */
export function callersOf(view: View, service: Service): Service[] {
  const routed = isSoleReplica(service.Spec) ? siblingsOf(view, service).filter(hasRoutes) : [];
  if (routed.length === 0) return [];
  const calleesOf = calleesInStack(view, service.Spec.Labels?.[STACK_LABEL] ?? '');
  return routed.filter((caller) => calleesOf(caller).has(service.Spec.Name ?? ''));
}

export function hasRoutes(service: Service): boolean {
  return servedRoutes(service).length > 0;
}

export function isAwaited(view: View, { ID }: Service): boolean {
  for (const _task of view.find('task', 'awaitedIn', ID)) return true;
  return false;
}

/** Returns the other services of the same stack. */
export function siblingsOf(view: View, { ID, Spec }: Service): Service[] {
  const stack = Spec.Labels?.[STACK_LABEL];
  return stack === undefined ? [] : [...view.find('service', 'stack', stack)].filter((other) => other.ID !== ID);
}

/** Returns the records that stand for the services of a stack which do not exist at the moment. */
export function absentServiceRecords(view: View, stack: StoredStack): readonly EndpointRecord[] {
  return [...reservedNameRecords(view, stack), ...awaitedRouteRecords(stack, findIngressId(view))];
}

/**
 * Returns records without addresses for the services that a deployment has yet to create, or that the removal of a stack has
 * deleted. While such a service does not exist, the rest of its stack would otherwise reach another stack's service of that name.
 */
function reservedNameRecords(view: View, stack: StoredStack): readonly EndpointRecord[] {
  const { Phase, Services, Rollback } = stack.Deployment;
  const latest = stack.History.at(-1);
  if (latest === undefined || Rollback !== undefined || (Phase !== 'rollout' && Phase !== 'removal')) return [];
  const isRemoval = latest.Origin === 'removal';
  const revision = (isRemoval ? liveRevisionOf(stack) : latest.Number) ?? 0;
  const content = view.get('stackRevision', stackRevisionId(stack.Spec.Name, revision))?.Internal.Content;
  const sharesNetwork = content?.Networks.some(({ Spec }) => Spec === undefined);
  if (content === undefined || !sharesNetwork) return [];

  const absent = new Set(Services.flatMap(({ Name, Action }) => (['create', 'replace'].includes(Action) ? Name : [])));
  return content.Services.flatMap(({ Spec }) => {
    const { Name = '' } = Spec;
    if (!isRemoval && !absent.has(Name)) return [];
    const ID = fnv1a64(Name).padStart(ID_LENGTH, '0') as ServiceId; // It has the form of an ID.
    const networks = taskNetworks(Spec).filter(({ Target = '' }) => !isPredefinedNetwork(Target));
    return networks.map(({ Target, Aliases = [] }) => ({
      Kind: 'service' as const,
      Network: Target as NetworkId, // The revision has the IDs of its networks.
      ID,
      Names: [Name, ...Aliases],
      VirtualIPs: [],
      Balance: balancingAlgorithmOf(Spec),
      Ports: [],
      Stack: stack.Spec.Name,
    }));
  });
}

function publishedPort(spec: ServiceSpec, port: PortConfig): readonly PublishedPortRecord[] {
  const { Name, Protocol = 'tcp', PublishedPort, TargetPort, PublishMode } = port;
  if (PublishMode === 'host' || !PublishedPort || !TargetPort) return [];
  const Mode = meshModeOf(spec, PublishedPort);
  return [{ ...(Name !== undefined && { Name }), Protocol, PublishedPort, TargetPort, Mode }];
}

/**
 * Returns the networks whose records a node receives. Every node is attached to the ingress network, but it receives
 * those records only while that network is in use.
 */
export function subscribedNetworks(view: View, node: Node | undefined): readonly Network[] {
  const isUsed = ({ Spec }: Network) => Spec.Ingress !== true || isIngressInUse(view);
  return (node?.Internal.Attachments ?? []).flatMap(({ Network: id }) => {
    const network = view.get('network', id);
    return network !== undefined && isUsed(network) ? [network] : [];
  });
}

/** Returns whether the HTTP proxy is enabled, or any current or earlier spec puts tasks on the ingress network. */
export function isIngressInUse(view: View): boolean {
  for (const _template of view.find('template', 'network', INGRESS)) return true;
  return proxySettings(view.cluster()?.Spec) !== undefined;
}

/** Yields the records of all networks. It scans the whole store. */
export function* allRecords(view: View): Iterable<EndpointRecord> {
  const ingress = findIngressId(view);
  for (const network of view.list('network')) {
    const record = networkRecord(view, network);
    if (record !== undefined) yield record;
  }
  for (const service of view.list('service')) yield* serviceRecords(view, service, ingress);
  for (const stack of view.list('stack')) yield* absentServiceRecords(view, stack);
  for (const task of view.list('task')) yield* taskRecords(view, task);
  for (const node of view.list('node')) yield* nodeRecords(view, node);
}

export function findIngressId(view: View): NetworkId | undefined {
  for (const { ID } of view.find('network', 'role', INGRESS)) return ID;
  return undefined;
}
