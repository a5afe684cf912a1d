import {
  chosenVxlanIds,
  type Family,
  formatPrefix,
  isClusterWide,
  type Network,
  type NetworkInternal,
  type NetworkSpec,
  parsePrefix,
  segmentsOf,
  VXLAN_OPTION,
} from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { NetworkBooks } from './network-state.ts';
import { blockOver, freeSubnet, type NodeBlock, nodeBlocks, poolsExhausted, poolsOf } from './subnet-choice.ts';
import { SubnetPool } from './subnet-pool.ts';

type Allocation = NonNullable<Network['Allocated']>;
type SubnetConfig = NonNullable<Allocation['IPAM']['Config']>[number];

/** What a network can have, or why it has to wait. */
type Result = { readonly allocated: Allocation } | { readonly waiting: string };

/** Gives a network its subnets, gateways and VXLAN ids, or says in it why that has to wait. Walks all nodes. */
export function allocateNetwork(view: View, network: Network, books: NetworkBooks): readonly Transaction[] {
  const result = isClusterWide(network.Spec) ? allocationOf(view, network, books) : nodeLocal;
  const { Waiting: before, ...internal } = network.Internal;
  if ('waiting' in result) {
    if (before === result.waiting) return [];
    return [replace(network, { ...network, Internal: { ...internal, Waiting: result.waiting } })];
  }
  const allocated: Network = { ...network, Allocated: result.allocated, Internal: internal };
  books.enter(allocated);
  return [replace(network, allocated)];
}

/** Drivers of nodes give addresses by themselves. */
const nodeLocal: Result = { allocated: { IPAM: { Config: [] } } };

export function replace(network: Network, by: Network & { readonly Internal: NetworkInternal }): Transaction {
  const { ID: id, Internal } = network;
  return {
    preconditions: [{ kind: 'revision', table: 'network', id, revision: Internal.Revision }],
    changes: [{ kind: 'put', table: 'network', object: by }],
  };
}

function allocationOf(view: View, { Spec }: Network, books: NetworkBooks): Result {
  const blocks = nodeBlocks(view.list('node'));
  const config: SubnetConfig[] = [];
  for (const wanted of wantedSubnets(Spec)) {
    if (typeof wanted === 'number') {
      const pools = poolsOf(view, wanted);
      const own = config.flatMap(({ Subnet = '' }) => parsePrefix(Subnet) ?? []);
      const subnet = freeSubnet(pools, [...books.subnets(), ...own, ...blocks.map(({ prefix }) => prefix)]);
      if (subnet === undefined) return { waiting: poolsExhausted(pools, wanted, blocks) };
      config.push({ Subnet: formatPrefix(subnet), Gateway: SubnetPool.gatewayOf({ subnet }) });
    } else {
      const inTheWay = whyNot(view, wanted, books, blocks);
      if (inTheWay !== undefined) return { waiting: inTheWay };
      config.push(withGateway(wanted));
    }
  }
  const subnets = config.flatMap(({ Subnet = '' }) => parsePrefix(Subnet) ?? []);
  const ids = vxlanIds(Spec, segmentsOf(subnets), books);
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

/** The subnets as the user names them, and a family for each that the cluster is to choose. */
function wantedSubnets(spec: NetworkSpec): ReadonlyArray<SubnetConfig | Family> {
  const named = (spec.IPAM?.Config ?? []).filter(({ Subnet = '' }) => Subnet !== '');
  const hasSix = named.some(({ Subnet = '' }) => parsePrefix(Subnet)?.family === 6);
  const four = named.length === 0 && spec.EnableIPv4 !== false ? ([4] as const) : [];
  const six = spec.EnableIPv6 === true && !hasSix ? ([6] as const) : [];
  return [...named, ...four, ...six];
}

function whyNot(
  view: View,
  { Subnet: text = '' }: SubnetConfig,
  books: NetworkBooks,
  blocks: readonly NodeBlock[],
): string | undefined {
  const subnet = parsePrefix(text);
  if (subnet === undefined) return `${text} is no subnet`;
  const owner = books.ownerOf(subnet);
  if (owner !== undefined) return `subnet ${text} overlaps that of network ${nameOf(view, owner)}`;
  const block = blockOver(subnet, blocks);
  return block === undefined ? undefined : `subnet ${text} overlaps ${block.what} on node ${block.node}`;
}

function nameOf(view: View, id: string): string {
  return view.get('network', id)?.Spec.Name ?? id;
}

function withGateway(config: SubnetConfig): SubnetConfig {
  const subnet = parsePrefix(config.Subnet ?? '');
  if (subnet === undefined || (config.Gateway ?? '') !== '') return config;
  return { ...config, Gateway: SubnetPool.gatewayOf({ subnet, range: parsePrefix(config.IPRange ?? '') }) };
}

function vxlanIds(spec: NetworkSpec, count: number, books: NetworkBooks): readonly number[] | string {
  const chosen = chosenVxlanIds(spec.Options);
  const taken = chosen.find((id) => books.hasVxlanId(id));
  if (taken !== undefined && books.isVxlanIdResting(taken))
    return `VXLAN id ${taken} was that of a network that was removed, and some of its tasks may still run`;
  if (taken !== undefined) return `VXLAN id ${taken} is taken by another network`;
  if (chosen.length > 0) return chosen;
  return books.freeVxlanIds(count) ?? 'all VXLAN ids are taken';
}
