import type { ClusterId, Node, NodeRange } from '../../../model/index.ts';
import {
  type AddressPools,
  type Family,
  formatPrefix,
  overlaps,
  type Prefix,
  parsePrefix,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Swarm's default address pool, used if `swarm init` specifies none. */
const DEFAULT_POOL = '10.0.0.0/8';
const DEFAULT_SUBNET_LENGTH = 24;

/** The standard IPv6 subnet size (RFC 4291), which hosts expect. */
const IPV6_SUBNET_LENGTH = 64;

/** An address range that a node has on an interface or reaches through one of its own routes. */
export interface NodeBlock {
  readonly prefix: Prefix;
  readonly node: string;
  /** The range as formatted by `formatRange`. */
  readonly description: string;
}

/** Collects the addresses and routes that nodes report, for a new network. Scans all nodes (10 ms for 10,000). */
export function nodeBlocks(nodes: Iterable<Node>): readonly NodeBlock[] {
  const blocks: NodeBlock[] = [];
  const seen = new Set<string>();
  for (const { ID, Description } of nodes) {
    for (const range of Description?.Internal?.Ranges ?? []) {
      const text = range.Prefix;
      const prefix = seen.has(text) ? undefined : parsePrefix(text);
      // Skip duplicates, because most nodes of a cluster have the same routes.
      seen.add(text);
      if (prefix === undefined) continue;
      blocks.push({ prefix, node: Description?.Hostname ?? ID, description: formatRange(range) });
    }
  }
  return blocks;
}

/** Formats a range for messages, for example `route 10.1.0.0/16 of eth0`. */
export function formatRange({ Prefix, Kind, Interface }: NodeRange): string {
  return `${Kind} ${Prefix}${Interface === '' ? '' : ` of ${Interface}`}`;
}

export function findOverlappingBlock(subnet: Prefix, blocks: readonly NodeBlock[]): NodeBlock | undefined {
  return blocks.find(({ prefix }) => overlaps(prefix, subnet));
}

export function addressPools(view: View, family: Family): AddressPools {
  const cluster = view.cluster();
  const configured = (cluster?.DefaultAddrPool ?? []).flatMap((text) => parsePrefix(text) ?? []);
  const pools = configured.filter((pool) => pool.family === family);
  if (family === 4) {
    const fallback = parsePrefix(DEFAULT_POOL);
    const effective = pools.length > 0 || configured.length > 0 || fallback === undefined ? pools : [fallback];
    return { pools: effective, length: cluster?.SubnetSize || DEFAULT_SUBNET_LENGTH };
  }
  if (pools.length > 0 || cluster === undefined) return { pools, length: IPV6_SUBNET_LENGTH };
  return { pools: [uniqueLocalPool(cluster.ID)], length: IPV6_SUBNET_LENGTH };
}

/** Derives a unique local IPv6 /48 (RFC 4193) from the cluster ID: `fd` followed by 40 cluster-specific bits. */
function uniqueLocalPool(id: ClusterId): Prefix {
  let bits = 0n;
  for (const digit of id) bits = (bits * 36n + BigInt(Number.parseInt(digit, 36) || 0)) & 0xff_ffff_ffffn;
  return { family: 6, base: ((0xfdn << 40n) | bits) << 80n, length: 48 };
}

/** Explains why no subnet is available and how to fix it. */
export function poolsExhaustedReason(
  { pools, length }: AddressPools,
  family: Family,
  blocks: readonly NodeBlock[],
): string {
  const names = pools.map(formatPrefix).join(', ');
  const advice = `create the network with an explicit --subnet, or initialize the swarm with a different --default-addr-pool`;
  if (pools.length === 0) return `the cluster has no IPv${family} address pool: ${advice}`;
  const conflict = pools.map((pool) => findOverlappingBlock(pool, blocks)).find((block) => block !== undefined);
  const detail = conflict === undefined ? '' : `; node ${conflict.node} has ${conflict.description}`;
  return `no /${length} subnet is available in the address pool ${names}${detail}: ${advice}`;
}
