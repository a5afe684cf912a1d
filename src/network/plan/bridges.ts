import { baseError, RucheError } from '../../base/index.ts';
import {
  checkAllocatable,
  type EndpointRecord,
  endpointRecordKey,
  formatAddress,
  formatPrefix,
  MTU_OPTION,
  type NetworkId,
  type NetworkRecord,
  type NetworkSettings,
  type NodeId,
  parseAddress,
  parsePrefix,
  type TaskId,
  type TaskInNetwork,
} from '../../model/index.ts';
import { networkError } from '../errors.ts';
import { type AddressPool, freeSubnetIn } from './address-pools.ts';
import { isExternalLan, localTaskEndpoints } from './build-desired-state.ts';
import { NO_VXLAN } from './desired-state.ts';
import { freeAddress, gatewayOf, type Pool } from './device-link.ts';
import { isIpv4, rangesOverlap, stripPrefixLength } from './names.ts';
import { UPLINK_MTU } from './uplink.ts';

/** The interface index of a task's link to a gateway bridge. It sorts after all the networks in the task's spec. */
const GATEWAY_INTERFACE = 99;

/** The subnets and addresses that a node has allocated for one bridge. */
export interface BridgeLease {
  readonly pools: readonly Pool[];
  readonly mtu: number;
  /** Each task has one address from each pool. */
  readonly tasks: Readonly<Record<TaskId, readonly string[]>>;
  /** The last address allocated from each pool. Allocation continues after it, to delay the reuse of addresses. */
  readonly last: readonly string[];
}

export type BridgeLeases = Readonly<Record<NetworkId, BridgeLease>>;

export interface BridgeContext {
  readonly nodeId: NodeId;
  /** Returns the settings of a `--config-only` network. Throws a `RucheError` if it does not exist. */
  readonly settingsOf: (name: string) => NetworkSettings;
  /** The CIDR ranges that the host has routes to. */
  readonly hostRoutes: () => readonly string[];
  /** Whether only the host itself can reach its name servers. */
  readonly hasOnlyLocalNameServers: () => boolean;
  /** The source of automatic subnets. If it is absent or empty, Docker's range is used. */
  readonly addressPools?: readonly AddressPool[];
}

export interface BridgeAllocation {
  readonly records: ReadonlyMap<string, EndpointRecord>;
  readonly leases: BridgeLeases;
  /** The errors of tasks that cannot be attached to their bridges. */
  readonly errors: ReadonlyMap<TaskId, RucheError>;
}

interface Bridge {
  readonly network: NetworkRecord;
  readonly tasks: readonly TaskInNetwork[];
}

/**
 * Adds a node's bridges to the managers' records. Each bridge becomes a network with only this node in it and locally
 * allocated addresses, so that planning, repair and DNS treat it like any other network.
 *
 * There is one bridge for each network with the `bridge` driver. Each IPv6-only network also gets a gateway bridge,
 * because IPv4 traffic and DNS need one. So does a macvlan or ipvlan network whose tasks can reach no name server. Tasks keep the addresses that they had in `before`. The cost is linear in
 * the number of records.
 */
export function withBridges(
  managerRecords: ReadonlyMap<string, EndpointRecord>,
  before: BridgeLeases,
  context: BridgeContext,
): BridgeAllocation {
  const leases: Record<NetworkId, BridgeLease> = {};
  const errors = new Map<TaskId, RucheError>();
  const networks = [...managerRecords.values()].filter((record) => record.Kind === 'network');
  if (!networks.some((network) => isBridge(network) || isIpv6Only(network) || isExternalLan(network)))
    return { records: managerRecords, leases, errors };
  const localTasks = localTaskEndpoints(managerRecords, context.nodeId);
  let isResolverLocal: boolean | undefined;
  // A task that has a bridge keeps it, because its resolv.conf does not follow that of the host.
  const needsNameServer = ({ ID, Network, NameServers }: TaskInNetwork) => {
    isResolverLocal ??= context.hasOnlyLocalNameServers();
    return ID in (before[gatewayBridgeId(Network)]?.tasks ?? {}) || (isResolverLocal && NameServers === undefined);
  };
  const bridges = [...namedBridges(networks, localTasks), ...gatewayBridges(networks, localTasks, needsNameServer)];
  if (bridges.length === 0) return { records: managerRecords, leases, errors };
  const inUse = networks.flatMap(({ Driver, Subnets }) => (Driver === undefined ? Subnets : []));
  const bridgeRecords: EndpointRecord[] = [];
  const hostRoutes = context.hostRoutes();
  const retained = bridges.map((bridge) => retainedLease(bridge, before, inUse, hostRoutes));
  inUse.push(...hostRoutes, ...retained.flatMap((lease) => subnetsOf(lease?.pools ?? [])));
  for (const [index, bridge] of bridges.entries()) {
    const { network, tasks } = bridge;
    const lease = retained[index] ?? catchRucheError(() => newLease(network, inUse, context));
    if (lease instanceof RucheError) {
      for (const { ID } of tasks) errors.set(ID, lease);
      continue;
    }
    const updated = withAddresses(lease, tasks, hostRoutes, errors);
    leases[network.Network] = updated;
    inUse.push(...subnetsOf(updated.pools));
    bridgeRecords.push(...buildRecords(bridge, updated, managerRecords, context.nodeId));
  }
  const records = new Map([...managerRecords].filter(([, { Network }]) => leases[Network] === undefined));
  for (const record of bridgeRecords) records.set(endpointRecordKey(record), record);
  return { records, leases, errors };
}

/** Returns the existing tasks whose addresses have changed or been lost. */
export function displacedTasks(
  before: BridgeLeases,
  { leases, errors }: Omit<BridgeAllocation, 'records'>,
): readonly string[] {
  return Object.entries(before).flatMap(([network, { tasks }]) =>
    Object.entries(tasks).flatMap(([task, previous]) => {
      const current = leases[network as NetworkId]?.tasks[task as TaskId];
      return (current === undefined ? errors.has(task as TaskId) : current.join() !== previous.join()) ? task : [];
    }),
  );
}

/** Whether the result of `withBridges` attaches a task to a gateway bridge. */
export function hasGatewayBridge(
  records: BridgeAllocation['records'],
  ID: TaskId,
  networks: readonly NetworkId[],
): boolean {
  return networks.some((id) => records.has(endpointRecordKey({ Kind: 'task', Network: gatewayBridgeId(id), ID })));
}

/** Returns the ID of a network's gateway bridge. Link names use the start of an ID, so the two IDs differ there. */
export function gatewayBridgeId(network: NetworkId): NetworkId {
  return `4${network.slice(0, -1)}` as NetworkId;
}

function isBridge({ Driver }: NetworkRecord): boolean {
  return Driver?.Name === 'bridge';
}

function isIpv6Only({ Driver, Subnets }: NetworkRecord): boolean {
  return Driver === undefined && !Subnets.some(isIpv4);
}

function namedBridges(networks: readonly NetworkRecord[], localTasks: readonly TaskInNetwork[]): readonly Bridge[] {
  return networks
    .filter(isBridge)
    .map((network) => ({ network, tasks: localTasks.filter(({ Network }) => Network === network.Network) }));
}

/**
 * Returns the gateway bridges. A gateway bridge connects only tasks that already share a network, is internal if that
 * network is, and has no DNS names.
 */
function gatewayBridges(
  networks: readonly NetworkRecord[],
  localTasks: readonly TaskInNetwork[],
  needsNameServer: (task: TaskInNetwork) => boolean,
): readonly Bridge[] {
  const planned = networks.filter((network) => network.Driver === undefined || isBridge(network));
  const withIpv4 = planned.filter((network) => !isIpv6Only(network));
  const tasksIn = (subset: readonly NetworkRecord[]) => {
    const ids = new Set(subset.map(({ Network }) => Network));
    return new Set(localTasks.flatMap(({ ID, Network }) => (ids.has(Network) ? ID : [])));
  };
  const served = tasksIn(withIpv4.filter(({ Internal }) => !Internal));
  const withDns = tasksIn(withIpv4);
  const externalFirst = networks
    .filter(isIpv6Only)
    .sort((a, b) => Number(a.Internal) - Number(b.Internal) || (a.Network < b.Network ? -1 : 1));
  const lans = networks.filter(isExternalLan).sort((a, b) => (a.Network < b.Network ? -1 : 1));
  return [...externalFirst, ...lans].flatMap(({ Driver, ...network }) => {
    const Network = gatewayBridgeId(network.Network);
    const tasks = localTasks
      .filter((task) => task.Network === network.Network && !served.has(task.ID))
      .filter(({ ID }) => !network.Internal || !withDns.has(ID))
      .filter((task) => Driver === undefined || (!withDns.has(task.ID) && needsNameServer(task)))
      .map((task) => ({ ...task, Network, Interface: GATEWAY_INTERFACE, IsServing: false }));
    for (const { ID } of tasks) served.add(ID);
    return tasks.length === 0 ? [] : { network: { ...network, Network }, tasks };
  });
}

/**
 * Returns the bridge's existing lease unless it conflicts. Only this node knows the lease's subnets. If the cluster
 * allocates an overlapping subnet, the lease is dropped immediately. If the host gains an overlapping route, the lease
 * is dropped after its last task is removed.
 */
function retainedLease(
  { network, tasks }: Bridge,
  before: BridgeLeases,
  clusterSubnets: readonly string[],
  hostRoutes: readonly string[],
): BridgeLease | undefined {
  const lease = before[network.Network];
  if (lease === undefined) return undefined;
  const others = tasks.some(({ ID }) => ID in lease.tasks) ? clusterSubnets : [...clusterSubnets, ...hostRoutes];
  return findConflict(lease.pools, others) === undefined ? lease : undefined;
}

function findConflict(pools: readonly Pool[], ranges: readonly string[]): RucheError | undefined {
  for (const subnet of subnetsOf(pools)) {
    const other = findOverlap(ranges, subnet);
    if (other !== undefined) return unusable(`${subnet} overlaps ${other}, which is already in use on the node`);
  }
  return undefined;
}

function newLease({ Driver }: NetworkRecord, inUse: readonly string[], context: BridgeContext): BridgeLease {
  const settings: NetworkSettings =
    Driver?.ConfigFrom === undefined ? (Driver ?? {}) : context.settingsOf(Driver.ConfigFrom);
  const { addressPools = [] } = context;
  return leaseFor(settings, inUse, addressPools.length > 0 ? () => freeSubnetIn(addressPools, inUse) : freeSubnet);
}

/** Returns an empty lease for a bridge. Throws if its settings are unusable or its subnets overlap a range in `inUse`. */
export function leaseFor(
  settings: NetworkSettings,
  inUse: readonly string[],
  chooseSubnet: (inUse: readonly string[]) => string,
): BridgeLease {
  checkAllocatable(settings);
  const { IPAM, Options = {}, EnableIPv6 } = settings;
  const { [MTU_OPTION]: mtu, ...others } = Options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw baseError('not-implemented', { what: `the option ${unknown} of bridge networks` });
  const { true: ipv4Pools = [], false: ipv6Pools = [] } = Object.groupBy(
    (IPAM?.Config ?? []).filter(({ Subnet }) => Subnet),
    ({ Subnet = '' }) => String(isIpv4(Subnet)),
  );
  if (ipv4Pools.length > 1 || ipv6Pools.length > 1)
    throw unusable('a bridge can have only one subnet per address family');
  if (EnableIPv6 === true && ipv6Pools.length === 0) throw unusable('IPv6 on a bridge requires an IPv6 --subnet');
  const pools = [...(ipv4Pools.length > 0 ? ipv4Pools : [{ Subnet: chooseSubnet(inUse) }]), ...ipv6Pools].map(
    canonicalPool,
  );
  const conflict = findConflict(pools, inUse);
  if (conflict !== undefined) throw conflict;
  return { pools, mtu: Number(mtu) || UPLINK_MTU, tasks: {}, last: [] };
}

/**
 * Converts a pool to the kernel's canonical form. A value that the kernel rejects or prints differently would block all
 * of the node's networks.
 */
function canonicalPool(pool: Pool): Pool {
  const [subnet, gateway] = [parsePrefix(pool.Subnet ?? ''), parseAddress(gatewayOf(pool))];
  if (subnet === undefined || gateway === undefined)
    throw unusable(`${pool.Subnet} is not a valid subnet with a gateway`);
  return { ...pool, Subnet: formatPrefix(subnet), Gateway: formatAddress(gateway) };
}

/** Finds a free subnet in the range that Docker uses for bridge networks. */
function freeSubnet(inUse: readonly string[]): string {
  for (let second = 18; second < 32; second++)
    for (let third = 0; third < 256; third += 16) {
      const subnet = `172.${second}.${third}.0/20`;
      if (findOverlap(inUse, subnet) === undefined) return subnet;
    }
  throw unusable('no free subnet between 172.18.0.0 and 172.31.255.255: specify an IPv4 --subnet');
}

function withAddresses(
  lease: BridgeLease,
  endpoints: readonly TaskInNetwork[],
  hostRoutes: readonly string[],
  errors: Map<TaskId, RucheError>,
): BridgeLease {
  const tasks: Record<TaskId, readonly string[]> = {};
  const inUse = new Set(endpoints.flatMap(({ ID }) => lease.tasks[ID] ?? []).map(stripPrefixLength));
  let { last } = lease;
  const next = () => {
    const addresses = lease.pools.map((pool, index) => freeAddress(pool, inUse, last[index]));
    last = addresses.map(stripPrefixLength);
    for (const address of last) inUse.add(address);
    return addresses;
  };
  for (const { ID } of endpoints) {
    const addresses = lease.tasks[ID] ?? findConflict(lease.pools, hostRoutes) ?? catchRucheError(next);
    if (addresses instanceof RucheError) errors.set(ID, addresses);
    else tasks[ID] = addresses;
  }
  return { ...lease, tasks, last };
}

function buildRecords(
  { network, tasks }: Bridge,
  lease: BridgeLease,
  managerRecords: ReadonlyMap<string, EndpointRecord>,
  nodeId: NodeId,
): readonly EndpointRecord[] {
  const { Driver: _driver, Encrypted: _encrypted, ...plain } = network;
  const { Network } = network;
  const gateways = lease.pools.map((pool) => `${gatewayOf(pool)}/${pool.Subnet?.split('/')[1]}`);
  // A service without local tasks would shadow the same name on the client's other networks.
  const services = new Set(tasks.flatMap(({ IsServing, ServiceID }) => (IsServing ? ServiceID : [])));
  return [
    { ...plain, VxlanID: NO_VXLAN, Subnets: subnetsOf(lease.pools), MTU: lease.mtu },
    { Kind: 'node', Network, ID: nodeId, Addresses: gateways, DataPathAddr: '' },
    ...tasks.flatMap((task) => {
      const Addresses = lease.tasks[task.ID];
      return Addresses === undefined ? [] : { ...task, Addresses };
    }),
    ...[...services].flatMap((ID) => managerRecords.get(endpointRecordKey({ Kind: 'service', Network, ID })) ?? []),
  ];
}

function subnetsOf(pools: readonly Pool[]): readonly string[] {
  return pools.map(({ Subnet = '' }) => Subnet);
}

function findOverlap(ranges: readonly string[], subnet: string): string | undefined {
  return ranges.find((range) => rangesOverlap(range, subnet));
}

function unusable(reason: string): RucheError {
  return networkError('network-settings-unusable', { reason });
}

function catchRucheError<T>(decide: () => T): T | RucheError {
  try {
    return decide();
  } catch (error) {
    if (error instanceof RucheError) return error;
    throw error;
  }
}
