import { type Network, type Node, type NodeRange, overlaps, parsePrefix } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { blockOver, nodeBlocks, rangeText } from './subnet-choice.ts';

/** Overlaps of one network that are named at most: one shows what is wrong, thousands of nodes may have the same route. */
const MAX_OVERLAPS = 10;

/** A subnet of a network that a machine's own address or route lies in, or covers. */
export interface Overlap {
  readonly network: string;
  readonly subnet: string;
  /** As `route 10.1.0.0/16 of tun0`. */
  readonly what: string;
}

/**
 * Networks over which addresses and routes lie that a node tells of and did not before. None was given such a subnet: it came later, or
 * the node did. Walks all networks, only when there is such an address or route.
 */
export function newOverlaps(view: View, before: Node | undefined, after: Node): readonly Overlap[] {
  const known = new Set((before?.Description?.Internal?.Ranges ?? []).map(({ Prefix }) => Prefix));
  const fresh = (after.Description?.Internal?.Ranges ?? []).filter(({ Prefix }) => !known.has(Prefix));
  if (fresh.length === 0) return [];
  const found: Overlap[] = [];
  for (const network of view.list('network')) found.push(...overlapsWith(network, fresh));
  return found;
}

function* overlapsWith({ ID, Allocated, Spec }: Network, ranges: readonly NodeRange[]): Iterable<Overlap> {
  for (const { Subnet = '' } of Allocated?.IPAM.Config ?? []) {
    const subnet = parsePrefix(Subnet);
    const range = ranges.find(({ Prefix }) => {
      const prefix = parsePrefix(Prefix);
      return subnet !== undefined && prefix !== undefined && overlaps(prefix, subnet);
    });
    if (range !== undefined) yield { network: Spec.Name ?? ID, subnet: Subnet, what: rangeText(range) };
  }
}

/** What of nodes lies over a network's subnets, for people: the first few. Walks all nodes. */
export function overlapsOf(view: View, { Allocated }: Network): readonly string[] {
  const subnets = (Allocated?.IPAM.Config ?? []).flatMap(({ Subnet = '' }) => parsePrefix(Subnet) ?? []);
  const found: string[] = [];
  for (const block of subnets.length === 0 ? [] : nodeBlocks(view.list('node'))) {
    if (!subnets.some((subnet) => blockOver(subnet, [block]) !== undefined)) continue;
    if (found.length === MAX_OVERLAPS) break;
    found.push(`${block.what} on node ${block.node}`);
  }
  return found;
}
