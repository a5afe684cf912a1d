import { baseError, RucheError } from '../../base/index.ts';
import {
  checkPossible,
  formatAddress,
  formatPrefix,
  MTU_OPTION,
  type NetworkFact,
  type NetworkFacts,
  type NetworkId,
  type NetworkSettings,
  type NodeId,
  networkFactKey,
  parseAddress,
  parsePrefix,
  type TaskId,
  type TaskInNetwork,
} from '../../model/index.ts';
import { networkError } from '../errors.ts';
import { ownTasks } from './build-desired-state.ts';
import { NO_VXLAN } from './desired-state.ts';
import { freeAddress, gatewayOf, type Pool } from './device-link.ts';
import { bare, doOverlap, isIpv4 } from './names.ts';
import { UPLINK_MTU } from './uplink.ts';

/** That of a task's link to a gateway bridge: behind those of all networks that it names. */
const GATEWAY_INTERFACE = 99;

/** What a node has given out in one bridge. */
export interface BridgeLease {
  readonly pools: readonly Pool[];
  readonly mtu: number;
  /** One address of each pool. */
  readonly tasks: Readonly<Record<TaskId, readonly string[]>>;
  /** Those that were given last: one that came back is the last to be given again. */
  readonly last: readonly string[];
}

export type BridgeLeases = Readonly<Record<NetworkId, BridgeLease>>;

export interface BridgeSurroundings {
  readonly nodeId: NodeId;
  /** Of a network that was made with `--config-only`; throws a `RucheError` where there is none. */
  readonly settingsOf: (name: string) => NetworkSettings;
  /** What the machine reaches by itself, in CIDR form. */
  readonly reached: () => readonly string[];
}

export interface Bridged {
  readonly facts: ReadonlyMap<string, NetworkFact>;
  readonly leases: BridgeLeases;
  /** Why tasks can't be in their bridges. */
  readonly refusals: ReadonlyMap<TaskId, RucheError>;
}

interface Bridge {
  readonly network: NetworkFacts;
  readonly tasks: readonly TaskInNetwork[];
}

/**
 * What a node was told, with its bridges as networks in which it is the only node and gives the addresses itself: so they are planned, mended
 * and answered for as all others. There is one for each network of the driver `bridge`, and a gateway bridge beside each network whose tasks
 * would have IPv6 alone: the ways out and to names are of IPv4. Who had an address in `before` keeps it. Walks all facts.
 */
export function withBridges(
  told: ReadonlyMap<string, NetworkFact>,
  before: BridgeLeases,
  surroundings: BridgeSurroundings,
): Bridged {
  const leases: Record<NetworkId, BridgeLease> = {};
  const refusals = new Map<TaskId, RucheError>();
  const networks = [...told.values()].filter((fact) => fact.Kind === 'network');
  if (!networks.some((network) => isBridge(network) || hasIpv6Alone(network))) return { facts: told, leases, refusals };
  const own = ownTasks(told, surroundings.nodeId);
  const bridges = [...namedBridges(networks, own), ...gatewayBridges(networks, own)];
  const taken = networks.flatMap(({ Driver, Subnets }) => (Driver === undefined ? Subnets : []));
  const made: NetworkFact[] = [];
  const reached = surroundings.reached();
  const kept = bridges.map((bridge) => keptLease(bridge, before, taken, reached));
  taken.push(...reached, ...kept.flatMap((lease) => subnetsOf(lease?.pools ?? [])));
  for (const [at, bridge] of bridges.entries()) {
    const { network, tasks } = bridge;
    const lease = kept[at] ?? refusalOr(() => newLease(network, taken, surroundings));
    if (lease instanceof RucheError) {
      for (const { ID } of tasks) refusals.set(ID, lease);
      continue;
    }
    const given = withAddresses(lease, tasks, reached, refusals);
    leases[network.Network] = given;
    taken.push(...subnetsOf(given.pools));
    made.push(...factsOf(bridge, given, told, surroundings.nodeId));
  }
  const facts = new Map([...told].filter(([, { Network }]) => leases[Network] === undefined));
  for (const fact of made) facts.set(networkFactKey(fact), fact);
  return { facts, leases, refusals };
}

/** Those that had addresses, are still there, and have others or none now. */
export function displacedTasks(before: BridgeLeases, { leases, refusals }: Omit<Bridged, 'facts'>): readonly string[] {
  return Object.entries(before).flatMap(([network, { tasks }]) =>
    Object.entries(tasks).flatMap(([task, had]) => {
      const has = leases[network as NetworkId]?.tasks[task as TaskId];
      return (has === undefined ? refusals.has(task as TaskId) : has.join() !== had.join()) ? task : [];
    }),
  );
}

function isBridge({ Driver }: NetworkFacts): boolean {
  return Driver?.Name === 'bridge';
}

function hasIpv6Alone({ Driver, Subnets }: NetworkFacts): boolean {
  return Driver === undefined && !Subnets.some(isIpv4);
}

function namedBridges(networks: readonly NetworkFacts[], own: readonly TaskInNetwork[]): readonly Bridge[] {
  return networks
    .filter(isBridge)
    .map((network) => ({ network, tasks: own.filter(({ Network }) => Network === network.Network) }));
}

/** Those who meet there share a network anyway, and it is as closed as that. Nobody has a name in it. */
function gatewayBridges(networks: readonly NetworkFacts[], own: readonly TaskInNetwork[]): readonly Bridge[] {
  const planned = networks.filter((network) => network.Driver === undefined || isBridge(network));
  const withIpv4 = planned.filter((network) => !hasIpv6Alone(network));
  const tasksIn = (some: readonly NetworkFacts[]) => {
    const ids = new Set(some.map(({ Network }) => Network));
    return new Set(own.flatMap(({ ID, Network }) => (ids.has(Network) ? ID : [])));
  };
  const served = tasksIn(withIpv4.filter(({ Internal }) => !Internal));
  const withNames = tasksIn(withIpv4);
  const openFirst = networks
    .filter(hasIpv6Alone)
    .sort((a, b) => Number(a.Internal) - Number(b.Internal) || (a.Network < b.Network ? -1 : 1));
  return openFirst.flatMap((network) => {
    // Names of links are made of an id's beginning.
    const Network = `4${network.Network.slice(0, -1)}` as NetworkId;
    const tasks = own
      .filter((task) => task.Network === network.Network && !served.has(task.ID))
      .filter(({ ID }) => !network.Internal || !withNames.has(ID))
      .map((task) => ({ ...task, Network, Interface: GATEWAY_INTERFACE, IsServing: false }));
    for (const { ID } of tasks) served.add(ID);
    return tasks.length === 0 ? [] : { network: { ...network, Network }, tasks };
  });
}

/**
 * Nobody else knows these subnets. Where the cluster gives one to a network of its own the bridge gives way at once; where the machine
 * comes to reach it, when the last task that has an address there is gone.
 */
function keptLease(
  { network, tasks }: Bridge,
  before: BridgeLeases,
  ofCluster: readonly string[],
  reached: readonly string[],
): BridgeLease | undefined {
  const lease = before[network.Network];
  if (lease === undefined) return undefined;
  const others = tasks.some(({ ID }) => ID in lease.tasks) ? ofCluster : [...ofCluster, ...reached];
  return clashOf(lease.pools, others) === undefined ? lease : undefined;
}

function clashOf(pools: readonly Pool[], ranges: readonly string[]): RucheError | undefined {
  for (const subnet of subnetsOf(pools)) {
    const other = overlapIn(ranges, subnet);
    if (other !== undefined) return unusable(`${subnet} overlaps ${other}, which is in use there`);
  }
  return undefined;
}

function newLease({ Driver }: NetworkFacts, taken: readonly string[], around: BridgeSurroundings): BridgeLease {
  const settings: NetworkSettings =
    Driver?.ConfigFrom === undefined ? (Driver ?? {}) : around.settingsOf(Driver.ConfigFrom);
  checkPossible(settings);
  const { IPAM, Options = {}, EnableIPv6 } = settings;
  const { [MTU_OPTION]: mtu, ...others } = Options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw baseError('not-built-yet', { what: `the option ${unknown} of bridge networks` });
  const { true: four = [], false: six = [] } = Object.groupBy(
    (IPAM?.Config ?? []).filter(({ Subnet }) => Subnet),
    ({ Subnet = '' }) => String(isIpv4(Subnet)),
  );
  if (four.length > 1 || six.length > 1) throw unusable('a bridge has one subnet of each family');
  if (EnableIPv6 === true && six.length === 0) throw unusable('for IPv6 a bridge needs a --subnet');
  const pools = [...(four.length > 0 ? four : [{ Subnet: freeSubnet(taken) }]), ...six].map(asKernelWrites);
  const clash = clashOf(pools, taken);
  if (clash !== undefined) throw clash;
  return { pools, mtu: Number(mtu) || UPLINK_MTU, tasks: {}, last: [] };
}

/** What the kernel refuses, or lists in other words, would hold up all networks of the node. */
function asKernelWrites(pool: Pool): Pool {
  const [subnet, gateway] = [parsePrefix(pool.Subnet ?? ''), parseAddress(gatewayOf(pool))];
  if (subnet === undefined || gateway === undefined) throw unusable(`${pool.Subnet} is no subnet with a gateway`);
  return { ...pool, Subnet: formatPrefix(subnet), Gateway: formatAddress(gateway) };
}

/** Of the range that Docker takes its bridges from. */
function freeSubnet(taken: readonly string[]): string {
  for (let second = 18; second < 32; second++)
    for (let third = 0; third < 256; third += 16) {
      const subnet = `172.${second}.${third}.0/20`;
      if (overlapIn(taken, subnet) === undefined) return subnet;
    }
  throw unusable('all of 172.18.0.0 to 172.31.255.255 is in use there: give it a --subnet of IPv4');
}

function withAddresses(
  lease: BridgeLease,
  wanting: readonly TaskInNetwork[],
  reached: readonly string[],
  refusals: Map<TaskId, RucheError>,
): BridgeLease {
  const tasks: Record<TaskId, readonly string[]> = {};
  const taken = new Set(wanting.flatMap(({ ID }) => lease.tasks[ID] ?? []).map(bare));
  let { last } = lease;
  const next = () => {
    const addresses = lease.pools.map((pool, at) => freeAddress(pool, taken, last[at]));
    last = addresses.map(bare);
    for (const address of last) taken.add(address);
    return addresses;
  };
  for (const { ID } of wanting) {
    const addresses = lease.tasks[ID] ?? clashOf(lease.pools, reached) ?? refusalOr(next);
    if (addresses instanceof RucheError) refusals.set(ID, addresses);
    else tasks[ID] = addresses;
  }
  return { ...lease, tasks, last };
}

function factsOf(
  { network, tasks }: Bridge,
  lease: BridgeLease,
  told: ReadonlyMap<string, NetworkFact>,
  nodeId: NodeId,
): readonly NetworkFact[] {
  const { Driver: _driver, Encrypted: _encrypted, ...plain } = network;
  const { Network } = network;
  const gateways = lease.pools.map((pool) => `${gatewayOf(pool)}/${pool.Subnet?.split('/')[1]}`);
  // A service without tasks here would hide its name in the asker's other networks.
  const services = new Set(tasks.flatMap(({ IsServing, ServiceID }) => (IsServing ? ServiceID : [])));
  return [
    { ...plain, VxlanID: NO_VXLAN, Subnets: subnetsOf(lease.pools), MTU: lease.mtu },
    { Kind: 'node', Network, ID: nodeId, Addresses: gateways, DataPathAddr: '' },
    ...tasks.flatMap((task) => {
      const Addresses = lease.tasks[task.ID];
      return Addresses === undefined ? [] : { ...task, Addresses };
    }),
    ...[...services].flatMap((ID) => told.get(networkFactKey({ Kind: 'service', Network, ID })) ?? []),
  ];
}

function subnetsOf(pools: readonly Pool[]): readonly string[] {
  return pools.map(({ Subnet = '' }) => Subnet);
}

function overlapIn(ranges: readonly string[], subnet: string): string | undefined {
  return ranges.find((range) => doOverlap(range, subnet));
}

function unusable(why: string): RucheError {
  return networkError('network-settings-unusable', { why });
}

function refusalOr<T>(decide: () => T): T | RucheError {
  try {
    return decide();
  } catch (error) {
    if (error instanceof RucheError) return error;
    throw error;
  }
}
