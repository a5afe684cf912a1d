// Local bridge networks and standalone containers. They are expressed as endpoint records, so that planning, repair and DNS
// treat them like the networks and tasks of a swarm.
import {
  DEFAULT_DATA_PATH_PORT,
  type EndpointRecord,
  endpointRecordKey,
  type NetworkId,
  type NetworkSettings,
  NO_SERVICE,
  type NodeId,
  parseAddress,
  parsePrefix,
  prefixSize,
  type TaskId,
  type TaskInNetwork,
} from '../../model/index.ts';
import { networkError } from '../errors.ts';
import { type AddressPool, freeSubnetIn } from './address-pools.ts';
import { gatewayBridgeId, leaseFor } from './bridges.ts';
import { NO_VXLAN } from './desired-state.ts';
import { freeAddress, gatewayOf, type Pool } from './device-link.ts';
import { memoize } from './memoize.ts';
import { rangesOverlap, subnetContains } from './names.ts';

/** A bridge network that exists only on this node and does not belong to a swarm. */
export interface LocalBridge {
  readonly id: NetworkId;
  readonly name: string;
  /** The IPv4 pool, optionally followed by an IPv6 pool. */
  readonly pools: readonly Pool[];
  readonly mtu: number;
  readonly isInternal: boolean;
}

/** A standalone container's endpoint. All endpoints of a container have the same `ID`, which names its namespace. */
export interface LocalEndpoint extends Omit<TaskInNetwork, 'Kind' | 'NodeID' | 'ServiceID' | 'Slot'> {
  /** On an overlay network, the attachment task whose record this endpoint replaces. */
  readonly attachment?: TaskId;
}

export interface LocalNetworks {
  readonly bridges: readonly LocalBridge[];
  readonly endpoints: readonly LocalEndpoint[];
}

/** Returns the subnets of the networks in the records. */
export function subnetsInRecords(records: ReadonlyMap<string, EndpointRecord>): readonly string[] {
  return [...records.values()].flatMap((record) => (record.Kind === 'network' ? record.Subnets : []));
}

/** Returns the first of the CIDR ranges that overlaps one of the pools. */
export function overlappingRange(pools: readonly Pool[], ranges: readonly string[]): string | undefined {
  return ranges.find((range) => pools.some(({ Subnet = '' }) => rangesOverlap(Subnet, range)));
}

/**
 * Adds the local networks and endpoints to the managers' records. A bridge that overlaps a swarm network is left out,
 * because the kernel would reject the rules of all networks. An overlay endpoint is left out unless the managers list it.
 */
export function withLocalNetworks(
  managerRecords: ReadonlyMap<string, EndpointRecord>,
  { bridges, endpoints }: LocalNetworks,
  nodeId: NodeId,
): ReadonlyMap<string, EndpointRecord> {
  if (bridges.length + endpoints.length === 0) return managerRecords;
  const records = new Map(managerRecords);
  const add = (record: EndpointRecord) => records.set(endpointRecordKey(record), record);
  const subnets = subnetsInRecords(managerRecords);
  for (const bridge of bridges)
    if (overlappingRange(bridge.pools, subnets) === undefined) bridgeRecords(bridge, nodeId).forEach(add);
  for (const endpoint of endpoints) {
    const { Network, attachment: ID } = endpoint;
    const isPresent =
      ID === undefined ? records.has(Network) : records.delete(endpointRecordKey({ Kind: 'task', Network, ID }));
    if (isPresent) add(endpointRecord(endpoint, nodeId));
  }
  moveGatewayEndpoints(records, endpoints);
  return records;
}

/**
 * Gives containers the endpoints that `withBridges` created on gateway bridges for their attachment tasks. Each
 * attachment to an IPv6-only network has one. All gateway endpoints use the same interface index, so a container gets
 * only one of them, and an external one is preferred.
 */
function moveGatewayEndpoints(records: Map<string, EndpointRecord>, endpoints: readonly LocalEndpoint[]): void {
  const isInternal = ({ Network }: TaskInNetwork) => {
    const network = records.get(Network);
    return network?.Kind === 'network' && network.Internal;
  };
  const byContainer = new Map<TaskId, TaskInNetwork>();
  for (const endpoint of endpoints) {
    if (endpoint.attachment === undefined) continue;
    const key = endpointRecordKey({
      Kind: 'task',
      Network: gatewayBridgeId(endpoint.Network),
      ID: endpoint.attachment,
    });
    const gateway = records.get(key);
    if (gateway?.Kind !== 'task') continue;
    records.delete(key);
    const chosen = byContainer.get(endpoint.ID);
    if (chosen === undefined || (isInternal(chosen) && !isInternal(gateway)))
      byContainer.set(endpoint.ID, gatewayRecord(gateway, endpoint));
  }
  for (const record of byContainer.values()) records.set(endpointRecordKey(record), record);
}

/** The gateway bridge ranks last, so a container with an IPv4 network keeps its routes there. */
const gatewayRecord = memoize(
  ({ Network, NodeID, Addresses, Interface }: TaskInNetwork, endpoint: LocalEndpoint): TaskInNetwork => ({
    ...endpointRecord(endpoint, NodeID),
    Network,
    Addresses,
    Interface,
    RouteRank: Number.MAX_SAFE_INTEGER,
    IsServing: false,
  }),
);

const bridgeRecords = memoize(
  ({ id: Network, name, pools, mtu, isInternal }: LocalBridge, ID: NodeId): readonly EndpointRecord[] => [
    {
      Kind: 'network',
      Network,
      Name: name,
      VxlanID: NO_VXLAN,
      DataPathPort: DEFAULT_DATA_PATH_PORT,
      Subnets: pools.map(({ Subnet = '' }) => Subnet),
      MTU: mtu,
      Internal: isInternal,
      Ingress: false,
    },
    { Kind: 'node', Network, ID, Addresses: pools.map((pool) => inPool(gatewayOf(pool), pool)), DataPathAddr: '' },
  ],
);

const endpointRecord = memoize(
  ({ attachment: _, ...endpoint }: LocalEndpoint, NodeID: NodeId): TaskInNetwork => ({
    ...endpoint,
    Kind: 'task',
    NodeID,
    ServiceID: NO_SERVICE,
    Slot: 0,
  }),
);

function inPool(address: string, { Subnet = '' }: Pool): string {
  return `${address}/${Subnet.split('/')[1]}`;
}

/**
 * Validates a local bridge's settings, and returns its pools and MTU. Throws if a subnet overlaps a range in `inUse`.
 *
 * @param addressPools The source of an automatic subnet. If it is empty, built-in ranges are used.
 */
export function allocateBridge(
  settings: NetworkSettings,
  inUse: readonly string[],
  addressPools: readonly AddressPool[] = [],
): Pick<LocalBridge, 'pools' | 'mtu'> {
  const choose = () => (addressPools.length > 0 ? freeSubnetIn(addressPools, inUse) : highestFreeSubnet(inUse));
  const { pools, mtu } = leaseFor(settings, inUse, choose);
  return { pools, mtu };
}

/** A Docker Engine on the same host allocates upward from 172.17.0.0, so local bridges are allocated downward. */
function highestFreeSubnet(inUse: readonly string[]): string {
  const ranges = [
    ...Array.from({ length: 12 }, (_, index) => `172.${29 - index}`),
    // Some VPNs route all of 172.16.0.0/12.
    '192.168',
  ];
  for (const range of ranges)
    for (let third = 240; third >= 0; third -= 16) {
      const Subnet = `${range}.${third}.0/20`;
      if (overlappingRange([{ Subnet }], inUse) === undefined) return Subnet;
    }
  throw networkError('network-settings-unusable', {
    reason: 'no private subnet is free: remove unused networks, or create one with --subnet',
  });
}

/** Each list contains addresses without prefix lengths. */
export interface AddressChoice {
  readonly requested: readonly string[];
  /** The addresses of the container's last run, which it keeps if they are free. */
  readonly previous: readonly string[];
  /** The last address that was allocated from each pool. */
  readonly last: readonly string[];
  readonly inUse: ReadonlySet<string>;
}

/** Returns one address from each pool, in CIDR notation. Throws if a requested address is taken or a pool is full. */
export function chooseAddresses(
  pools: readonly Pool[],
  { requested, previous, last, inUse }: AddressChoice,
): readonly string[] {
  return pools.map((pool, index) => {
    const isInPool = (address: string) => subnetContains(pool.Subnet ?? '', address);
    const isFree = (address: string) => !inUse.has(address) && !isReserved(pool, address);
    const fixed = requested.find(isInPool);
    if (fixed !== undefined && !isFree(fixed)) throw networkError('local-address-in-use', { address: fixed });
    const address = fixed ?? previous.filter(isInPool).find(isFree);
    const isInRange = subnetContains(pool.IPRange || (pool.Subnet ?? ''), last[index] ?? '');
    return address === undefined
      ? freeAddress(pool, inUse, isInRange ? last[index] : undefined)
      : inPool(address, pool);
  });
}

function isReserved(pool: Pool, address: string): boolean {
  const [subnet, value] = [parsePrefix(pool.Subnet ?? ''), parseAddress(address)?.value];
  if (subnet === undefined || value === subnet.base || value === subnet.base + prefixSize(subnet) - 1n) return true;
  return [gatewayOf(pool), ...Object.values(pool.AuxiliaryAddresses ?? {})].includes(address);
}
