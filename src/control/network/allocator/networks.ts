import {
  type AddressPools,
  type Family,
  formatPrefix,
  freeSubnet,
  isClusterWide,
  type Network,
  type NetworkSpec,
  type Prefix,
  parsePrefix,
  proxySettings,
  ROUTED_INGRESS_PREFIX_LENGTH,
  requestedVxlanIds,
  segmentCount,
  VXLAN_OPTION,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { describeOwner } from './messages.ts';
import type { NetworkState } from './network-state.ts';
import {
  addressPools,
  findOverlappingBlock,
  type NodeBlock,
  nodeBlocks,
  poolsExhaustedReason,
} from './subnet-choice.ts';
import { SubnetPool } from './subnet-pool.ts';

type Allocation = NonNullable<Network['Allocated']>;
type SubnetConfig = NonNullable<Allocation['IPAM']['Config']>[number];

/** A network's allocation, or the reason why it must wait. */
type Result = { readonly allocated: Allocation } | { readonly waiting: string };

/** Allocates a network's subnets, gateways and VXLAN IDs, or records why it must wait. Scans all nodes. */
export function allocateNetwork(view: View, network: Network, state: NetworkState): readonly Transaction[] {
  const result = isClusterWide(network.Spec) ? planAllocation(view, network, state) : nodeLocal;
  const { PendingReason: before, ...internal } = network.Internal;
  if ('waiting' in result) {
    if (before === result.waiting) return [];
    return [putIfUnchanged('network', { ...network, Internal: { ...internal, PendingReason: result.waiting } })];
  }
  const allocated: Network = { ...network, Allocated: result.allocated, Internal: internal };
  state.reserve(allocated);
  return [putIfUnchanged('network', allocated)];
}

/** Node-local drivers do their own address management. */
const nodeLocal: Result = { allocated: { IPAM: { Config: [] } } };

function planAllocation(view: View, { Spec }: Network, state: NetworkState): Result {
  const blocks = nodeBlocks(view.list('node'));
  const config: SubnetConfig[] = [];
  for (const requested of requestedSubnets(Spec)) {
    if (typeof requested === 'number') {
      const pools = addressPools(view, requested);
      const own = config.flatMap(({ Subnet = '' }) => parsePrefix(Subnet) ?? []);
      const inUse = [...state.subnets(), ...own, ...blocks.map(({ prefix }) => prefix)];
      const inUseOrCooling = [...inUse, ...removedSubnets(view)];
      const large = requested === 4 ? largeIngressSubnet(view, Spec, pools, inUseOrCooling) : undefined;
      const subnet = large ?? freeSubnet(pools, inUseOrCooling) ?? freeSubnet(pools, inUse);
      if (subnet === undefined) return { waiting: poolsExhaustedReason(pools, requested, blocks) };
      config.push({ Subnet: formatPrefix(subnet), Gateway: SubnetPool.defaultGateway({ subnet }) });
    } else {
      const conflict = subnetConflict(view, Spec, requested, state, blocks);
      if (conflict !== undefined) return { waiting: conflict };
      config.push(withGateway(requested));
    }
  }
  const subnets = config.flatMap(({ Subnet = '' }) => parsePrefix(Subnet) ?? []);
  const ids = vxlanIds(Spec, segmentCount(subnets), state);
  if (typeof ids === 'string') return { waiting: ids };
  const Options = { ...Spec.Options, [VXLAN_OPTION]: ids.join(',') };
  const driverOptions = Spec.IPAM?.Options;
  return {
    allocated: {
      IPAM: { Driver: 'default', ...(driverOptions && { Options: driverOptions }), Config: config },
      Options,
    },
  };
}

/** Returns a subnet for an ingress network that must also hold all tasks with HTTP routes, if the pools can spare one. */
function largeIngressSubnet(
  view: View,
  spec: NetworkSpec,
  { pools, length }: AddressPools,
  inUse: readonly Prefix[],
): Prefix | undefined {
  if (spec.Ingress !== true || proxySettings(view.cluster()?.Spec) === undefined) return undefined;
  // The subnet must leave at least half of its pool to other networks.
  const largePools = pools.filter((pool) => pool.length < ROUTED_INGRESS_PREFIX_LENGTH);
  return freeSubnet({ pools: largePools, length: Math.min(length, ROUTED_INGRESS_PREFIX_LENGTH) }, inUse);
}

/** Returns the user's subnets, followed by each IP family for which the allocator must choose a subnet. */
function requestedSubnets(spec: NetworkSpec): ReadonlyArray<SubnetConfig | Family> {
  const specified = (spec.IPAM?.Config ?? []).filter(({ Subnet = '' }) => Subnet !== '');
  const hasIpv6 = specified.some(({ Subnet = '' }) => parsePrefix(Subnet)?.family === 6);
  const ipv4 = specified.length === 0 && spec.EnableIPv4 !== false ? ([4] as const) : [];
  const ipv6 = spec.EnableIPv6 === true && !hasIpv6 ? ([6] as const) : [];
  return [...specified, ...ipv4, ...ipv6];
}

/** Returns the subnets of removed networks whose tasks may still be stopping. Nodes keep those networks until then. */
function removedSubnets(view: View): readonly Prefix[] {
  const cooldowns = view.cluster()?.Internal.VxlanIdCooldowns ?? [];
  return cooldowns.flatMap(({ Subnets = [] }) => Subnets.flatMap((subnet) => parsePrefix(subnet) ?? []));
}

function subnetConflict(
  view: View,
  spec: NetworkSpec,
  { Subnet: text = '' }: SubnetConfig,
  state: NetworkState,
  blocks: readonly NodeBlock[],
): string | undefined {
  const subnet = parsePrefix(text);
  if (subnet === undefined) return `${text} is not a valid subnet`;
  const owner = state.ownerOf(subnet);
  if (owner !== undefined)
    return `subnet ${text} overlaps a subnet of ${describeOwner('network', view.get('network', owner)?.Spec, spec)}`;
  const block = findOverlappingBlock(subnet, blocks);
  return block === undefined ? undefined : `subnet ${text} overlaps ${block.description} on node ${block.node}`;
}

function withGateway(config: SubnetConfig): SubnetConfig {
  const subnet = parsePrefix(config.Subnet ?? '');
  if (subnet === undefined || (config.Gateway ?? '') !== '') return config;
  return { ...config, Gateway: SubnetPool.defaultGateway({ subnet, range: parsePrefix(config.IPRange ?? '') }) };
}

function vxlanIds(spec: NetworkSpec, count: number, state: NetworkState): readonly number[] | string {
  const chosen = requestedVxlanIds(spec.Options);
  const inUse = chosen.find((id) => state.hasVxlanId(id));
  if (inUse !== undefined && state.isVxlanIdInCooldown(inUse))
    return `VXLAN ID ${inUse} belonged to a removed network whose tasks may still be running`;
  if (inUse !== undefined) return `VXLAN ID ${inUse} is in use by another network`;
  if (chosen.length > 0) return chosen;
  return state.freeVxlanIds(count) ?? 'all VXLAN IDs are in use';
}
