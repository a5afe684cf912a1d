import type { ClusterId, Node, NodeRange } from '../../model/index.ts';
import { type Family, formatPrefix, overlaps, type Prefix, parsePrefix, sizeOf } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

/** Swarm's, where init names none. */
const DEFAULT_POOL = '10.0.0.0/8';
const DEFAULT_SUBNET_LENGTH = 24;

/** As RFC 4291 has subnets, and as every host expects them. */
const IPV6_SUBNET_LENGTH = 64;

/** Addresses that a node has or reaches by itself. */
export interface NodeBlock {
  readonly prefix: Prefix;
  readonly node: string;
  /** As of `rangeText`. */
  readonly what: string;
}

/** What all nodes say of their own addresses and routes. Walks all nodes: 10 ms at 10,000; asked for when a network is made. */
export function nodeBlocks(nodes: Iterable<Node>): readonly NodeBlock[] {
  const blocks: NodeBlock[] = [];
  const seen = new Set<string>();
  for (const { ID, Description } of nodes) {
    for (const range of Description?.Internal?.Ranges ?? []) {
      const text = range.Prefix;
      const prefix = seen.has(text) ? undefined : parsePrefix(text);
      // The same of two nodes says nothing new, and most nodes of a cluster have the same routes.
      seen.add(text);
      if (prefix === undefined) continue;
      blocks.push({ prefix, node: Description?.Hostname ?? ID, what: rangeText(range) });
    }
  }
  return blocks;
}

/** For people, e.g. `route 10.1.0.0/16 of eth0`. */
export function rangeText({ Prefix, Kind, Interface }: NodeRange): string {
  return `${Kind} ${Prefix}${Interface === '' ? '' : ` of ${Interface}`}`;
}

/** The first block of a node that a subnet overlaps. */
export function blockOver(subnet: Prefix, blocks: readonly NodeBlock[]): NodeBlock | undefined {
  return blocks.find(({ prefix }) => overlaps(prefix, subnet));
}

/** Where the cluster's own subnets come from, and how large they are. */
export interface AddressPools {
  readonly pools: readonly Prefix[];
  /** Prefix length of each subnet. */
  readonly length: number;
}

export function poolsOf(view: View, family: Family): AddressPools {
  const cluster = view.cluster();
  const named = (cluster?.DefaultAddrPool ?? []).flatMap((text) => parsePrefix(text) ?? []);
  const pools = named.filter((pool) => pool.family === family);
  if (family === 4) {
    const fallback = parsePrefix(DEFAULT_POOL);
    const own = pools.length > 0 || named.length > 0 || fallback === undefined ? pools : [fallback];
    return { pools: own, length: cluster?.SubnetSize || DEFAULT_SUBNET_LENGTH };
  }
  if (pools.length > 0 || cluster === undefined) return { pools, length: IPV6_SUBNET_LENGTH };
  return { pools: [uniqueLocalPool(cluster.ID)], length: IPV6_SUBNET_LENGTH };
}

/** The cluster's own IPv6 addresses (RFC 4193): fd, 40 bits that no other cluster has, and room for 65,536 subnets. */
function uniqueLocalPool(id: ClusterId): Prefix {
  let bits = 0n;
  for (const digit of id) bits = (bits * 36n + BigInt(Number.parseInt(digit, 36) || 0)) & 0xff_ffff_ffffn;
  return { family: 6, base: ((0xfdn << 40n) | bits) << 80n, length: 48 };
}

/** The lowest subnet of the pools that overlaps nothing in `taken`; `undefined` when there is none. */
export function freeSubnet({ pools, length }: AddressPools, taken: Iterable<Prefix>): Prefix | undefined {
  const sorted = [...taken].sort((a, b) => (a.base < b.base ? -1 : a.base > b.base ? 1 : 0));
  for (const pool of pools) {
    const found = freeIn(pool, Math.max(length, pool.length), sorted);
    if (found !== undefined) return found;
  }
  return undefined;
}

function freeIn(pool: Prefix, length: number, sorted: readonly Prefix[]): Prefix | undefined {
  const { family } = pool;
  const size = sizeOf({ family, base: 0n, length });
  let base = pool.base;
  for (const one of sorted) {
    if (one.family !== family) continue;
    const end = one.base + sizeOf(one);
    if (end <= base) continue;
    if (one.base >= base + size) break;
    base = ((end + size - 1n) / size) * size;
  }
  return base + size <= pool.base + sizeOf(pool) ? { family, base, length } : undefined;
}

/** Why no subnet is left, for people. */
export function poolsExhausted({ pools, length }: AddressPools, family: Family, blocks: readonly NodeBlock[]): string {
  const names = pools.map(formatPrefix).join(', ');
  const way = `make the network with a --subnet of its own, or the swarm with other pools (--default-addr-pool)`;
  if (pools.length === 0) return `the cluster has no pool of IPv${family} addresses: ${way}`;
  const inTheWay = pools.map((pool) => blockOver(pool, blocks)).find((block) => block !== undefined);
  const also = inTheWay === undefined ? '' : `; node ${inTheWay.node} has ${inTheWay.what}`;
  return `no subnet of /${length} is left in the address pool ${names}${also}: ${way}`;
}
