import type { Instant } from '../../../base/index.ts';
import { cooldownEnd, type NetworkId, type Node, type NodeAttachment } from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import type { Decision } from '../../runtime/worklist.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import type { IpamState } from './ipam-state.ts';

export interface NodeDecision extends Decision {
  /** The networks that had no free address for the node. */
  readonly exhaustedNetworks: readonly NetworkId[];
}

/**
 * Allocates a node's own addresses: one in the ingress network, and one in each network in which the node runs a task.
 * An address is held from the assignment of the first task until the cooldown after the last one.
 */
export function allocateNode(node: Node, { addresses, ingress, nodeNetworks }: IpamState, now: Instant): NodeDecision {
  const before = node.Internal.Attachments ?? [];
  const used = new Set(ingress === undefined ? [] : [ingress]);
  for (const id of nodeNetworks.of(node.ID)) used.add(id);
  const next: NodeAttachment[] = [];
  let recheckAt: Instant | undefined;
  for (const attachment of before) {
    const { IdleSince } = attachment;
    // Drop attachments to deleted networks.
    if (!addresses.isAllocated(attachment.Network)) continue;
    if (used.delete(attachment.Network)) next.push(IdleSince === undefined ? attachment : inUse(attachment));
    else if (IdleSince === undefined) next.push({ ...attachment, IdleSince: now });
    else if (cooldownEnd(IdleSince) > now) next.push(attachment);
    const idle = next.at(-1)?.IdleSince;
    if (idle !== undefined) recheckAt = Math.min(recheckAt ?? Number.POSITIVE_INFINITY, cooldownEnd(idle));
  }
  const exhaustedNetworks: NetworkId[] = [];
  const allocated: NodeAttachment[] = [];
  for (const id of used) {
    if (!addresses.isAllocated(id)) continue;
    const Addresses = addresses.allocate(id);
    if (Addresses === undefined) exhaustedNetworks.push(id);
    else allocated.push({ Network: id, Addresses });
  }
  next.push(...allocated);
  if (isSame(before, next)) return { transactions: [], recheckAt, exhaustedNetworks };
  addresses.deallocate(allocated);
  // The node keeps released addresses until the release is committed. Otherwise a dropped write would leave them with
  // two owners.
  addresses.setOwned(node.ID, [...before, ...allocated]);
  return { transactions: [write(node, next)], recheckAt, exhaustedNetworks };
}

function inUse({ IdleSince: _idleSince, ...attachment }: NodeAttachment): NodeAttachment {
  return attachment;
}

function isSame(before: readonly NodeAttachment[], next: readonly NodeAttachment[]): boolean {
  return before.length === next.length && before.every((entry, index) => entry === next[index]);
}

function write(node: Node, attachments: readonly NodeAttachment[]): Transaction {
  const { Attachments: _before, ...internal } = node.Internal;
  const Internal = attachments.length === 0 ? internal : { ...internal, Attachments: attachments };
  return putIfUnchanged('node', { ...node, Internal });
}
