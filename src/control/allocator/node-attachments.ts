import type { Instant } from '../../base/index.ts';
import { type NetworkId, type Node, type NodeAttachment, type NodeId, restsUntil } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { Decision } from '../runtime/worklist.ts';
import type { AddressBooks } from './address-state.ts';
import { usesNetworks } from './task-addresses.ts';

/** What is to be looked at on a node. */
export interface NodeNews {
  /** Networks in which a task came to it. */
  readonly arrived: ReadonlySet<NetworkId>;
  /** A task went: networks in which it was may have no other. */
  readonly hasLost: boolean;
}

export interface NodeDecision extends Decision {
  /** Networks that had no address for the node. */
  readonly without: readonly NetworkId[];
}

/**
 * The node's own addresses: one in each network of which it runs a task, and in the ingress network, from the coming of the first
 * task to the rest after the last. Walks the node's tasks when one went.
 */
export function allocateNode(
  view: View,
  node: Node,
  news: NodeNews,
  { addresses, ingress }: { readonly addresses: AddressBooks; readonly ingress: NetworkId | undefined },
  now: Instant,
): NodeDecision {
  const before = node.Internal.Attachments ?? [];
  const hasIdle = before.some(({ IdleSince }) => IdleSince !== undefined);
  const walks = news.hasLost || hasIdle;
  const used = new Set<NetworkId>();
  const walked = walks ? noteNetworksOn(view, node.ID, used) : 0;
  if (ingress !== undefined) used.add(ingress);
  for (const id of news.arrived) used.add(id);
  const next: NodeAttachment[] = [];
  let again: Instant | undefined;
  for (const attachment of before) {
    const { IdleSince, ...busy } = attachment;
    // One whose network is gone holds nothing any more.
    if (!addresses.isAllocated(attachment.Network)) continue;
    if (used.delete(attachment.Network) || !walks) next.push(IdleSince === undefined ? attachment : busy);
    else if (IdleSince === undefined) next.push({ ...attachment, IdleSince: now });
    else if (restsUntil(IdleSince) > now) next.push(attachment);
    const idle = next.at(-1)?.IdleSince;
    if (idle !== undefined) again = Math.min(again ?? Number.POSITIVE_INFINITY, restsUntil(idle));
  }
  const without: NetworkId[] = [];
  for (const id of used) {
    if (!addresses.isAllocated(id)) continue;
    const given = addresses.take(id);
    if (given === undefined) without.push(id);
    else next.push({ Network: id, Addresses: given });
  }
  if (isSame(before, next)) return { transactions: [], again, without, walked };
  const given = next.filter((one) => !before.some(({ Network }) => Network === one.Network));
  addresses.untake(given);
  // What it gives back stays its own until that is read in the store: whoever got it before would have it even if this is not applied.
  addresses.hold(node.ID, [...before, ...given]);
  return { transactions: [write(node, next)], again, without, walked };
}

/** Notes the networks of a node's tasks; returns how many tasks it looked at. */
function noteNetworksOn(view: View, id: NodeId, used: Set<NetworkId>): number {
  let walked = 0;
  for (const task of view.tasksOfNode(id)) {
    walked++;
    for (const network of usesNetworks(task)) used.add(network);
  }
  return walked;
}

function isSame(before: readonly NodeAttachment[], next: readonly NodeAttachment[]): boolean {
  return before.length === next.length && before.every((one, at) => one === next[at]);
}

function write(node: Node, attachments: readonly NodeAttachment[]): Transaction {
  const { Attachments: _before, ...internal } = node.Internal;
  const Internal = attachments.length === 0 ? internal : { ...internal, Attachments: attachments };
  return {
    preconditions: [{ kind: 'revision', table: 'node', id: node.ID, revision: node.Internal.Revision }],
    changes: [{ kind: 'put', table: 'node', object: { ...node, Internal } }],
  };
}
