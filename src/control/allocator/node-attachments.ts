import type { Instant } from '../../base/index.ts';
import { cooldownEnd, type NetworkId, type Node, type NodeAttachment, type NodeId } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { Decision } from '../runtime/worklist.ts';
import { putIfUnchanged } from '../runtime/writes.ts';
import type { AddressState } from './address-state.ts';
import { networksInUse } from './task-addresses.ts';

/** The task changes on a node since it was last reconciled. */
export interface NodeTaskChanges {
  /** The networks of tasks that were assigned to the node. */
  readonly addedNetworks: ReadonlySet<NetworkId>;
  /** Whether a task left the node, so that some of its networks may now be unused. */
  readonly needsRescan: boolean;
}

export interface NodeDecision extends Decision {
  /** The networks that had no free address for the node. */
  readonly exhaustedNetworks: readonly NetworkId[];
}

/**
 * Allocates a node's own addresses: one in the ingress network, and one in each network in which the node runs a task.
 * An address is held from the assignment of the first task until the cooldown after the last one. Scans the node's
 * tasks if one of them left.
 */
export function allocateNode(
  view: View,
  node: Node,
  changes: NodeTaskChanges,
  { addresses, ingress }: { readonly addresses: AddressState; readonly ingress: NetworkId | undefined },
  now: Instant,
): NodeDecision {
  const before = node.Internal.Attachments ?? [];
  const hasIdle = before.some(({ IdleSince }) => IdleSince !== undefined);
  const shouldScan = changes.needsRescan || hasIdle;
  const used = new Set<NetworkId>();
  const scanned = shouldScan ? collectTaskNetworks(view, node.ID, used) : 0;
  if (ingress !== undefined) used.add(ingress);
  for (const id of changes.addedNetworks) used.add(id);
  const next: NodeAttachment[] = [];
  let recheckAt: Instant | undefined;
  for (const attachment of before) {
    const { IdleSince, ...busy } = attachment;
    // Drop attachments to deleted networks.
    if (!addresses.isAllocated(attachment.Network)) continue;
    if (used.delete(attachment.Network) || !shouldScan) next.push(IdleSince === undefined ? attachment : busy);
    else if (IdleSince === undefined) next.push({ ...attachment, IdleSince: now });
    else if (cooldownEnd(IdleSince) > now) next.push(attachment);
    const idle = next.at(-1)?.IdleSince;
    if (idle !== undefined) recheckAt = Math.min(recheckAt ?? Number.POSITIVE_INFINITY, cooldownEnd(idle));
  }
  const exhaustedNetworks: NetworkId[] = [];
  for (const id of used) {
    if (!addresses.isAllocated(id)) continue;
    const allocated = addresses.allocate(id);
    if (allocated === undefined) exhaustedNetworks.push(id);
    else next.push({ Network: id, Addresses: allocated });
  }
  if (isSame(before, next)) return { transactions: [], recheckAt, exhaustedNetworks, scanned };
  const allocated = next.filter((entry) => !before.some(({ Network }) => Network === entry.Network));
  addresses.deallocate(allocated);
  // The node keeps released addresses until the release is committed. Otherwise a dropped write would leave them with
  // two owners.
  addresses.setOwned(node.ID, [...before, ...allocated]);
  return { transactions: [write(node, next)], recheckAt, exhaustedNetworks, scanned };
}

/** Adds the networks of a node's tasks to `used` and returns the number of tasks scanned. */
function collectTaskNetworks(view: View, id: NodeId, used: Set<NetworkId>): number {
  let scanned = 0;
  for (const task of view.tasksOfNode(id)) {
    scanned++;
    for (const network of networksInUse(task)) used.add(network);
  }
  return scanned;
}

function isSame(before: readonly NodeAttachment[], next: readonly NodeAttachment[]): boolean {
  return before.length === next.length && before.every((entry, index) => entry === next[index]);
}

function write(node: Node, attachments: readonly NodeAttachment[]): Transaction {
  const { Attachments: _before, ...internal } = node.Internal;
  const Internal = attachments.length === 0 ? internal : { ...internal, Attachments: attachments };
  return putIfUnchanged('node', { ...node, Internal });
}
