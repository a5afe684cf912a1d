import { type Network, type Node, type NodeRange, overlaps, parsePrefix } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findOverlappingBlock, formatRange, nodeBlocks } from './subnet-choice.ts';

/** Maximum number of overlaps reported per network. Thousands of nodes may have the same route. */
const MAX_OVERLAPS = 10;

/** A network subnet that overlaps an address or route of a host. */
export interface Overlap {
  readonly network: string;
  readonly subnet: string;
  /** For example `route 10.1.0.0/16 of tun0`. */
  readonly description: string;
}

/**
 * Finds the networks that overlap an address or route that a node has newly reported.
 *
 * The allocator avoids known host ranges, so this happens only if the range or the node appeared after the network.
 * Scans all networks, but only if the node has a new range.
 */
export function newOverlaps(view: View, before: Node | undefined, after: Node): readonly Overlap[] {
  const previous = new Set((before?.Description?.Internal?.Ranges ?? []).map(({ Prefix }) => Prefix));
  const added = (after.Description?.Internal?.Ranges ?? []).filter(({ Prefix }) => !previous.has(Prefix));
  if (added.length === 0) return [];
  const found: Overlap[] = [];
  for (const network of view.list('network')) found.push(...overlapsWith(network, added));
  return found;
}

function* overlapsWith({ ID, Allocated, Spec }: Network, ranges: readonly NodeRange[]): Iterable<Overlap> {
  for (const { Subnet = '' } of Allocated?.IPAM.Config ?? []) {
    const subnet = parsePrefix(Subnet);
    const range = ranges.find(({ Prefix }) => {
      const prefix = parsePrefix(Prefix);
      return subnet !== undefined && prefix !== undefined && overlaps(prefix, subnet);
    });
    if (range !== undefined) yield { network: Spec.Name ?? ID, subnet: Subnet, description: formatRange(range) };
  }
}

/** Describes the first few node addresses and routes that overlap a network's subnets. Scans all nodes. */
export function describeOverlaps(view: View, { Allocated }: Network): readonly string[] {
  const subnets = (Allocated?.IPAM.Config ?? []).flatMap(({ Subnet = '' }) => parsePrefix(Subnet) ?? []);
  const found: string[] = [];
  for (const block of subnets.length === 0 ? [] : nodeBlocks(view.list('node'))) {
    if (!subnets.some((subnet) => findOverlappingBlock(subnet, [block]) !== undefined)) continue;
    if (found.length === MAX_OVERLAPS) break;
    found.push(`${block.description} on node ${block.node}`);
  }
  return found;
}
