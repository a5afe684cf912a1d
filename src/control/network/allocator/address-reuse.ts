import type { Instant } from '../../../base/index.ts';
import { formatAddress, type NetworkAttachment, parseAddress, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { put, taskUnchanged } from '../../replicas/tasks/index.ts';
import type { Writes } from './address-cooldown.ts';
import { ownedAddresses } from './task-addresses.ts';

/** Addresses that are still in cooldown but may be reused immediately by a particular task. */
export interface AddressReuse {
  /** The addresses in CIDR notation. */
  readonly addresses: readonly string[];
  /** The tasks that previously owned the addresses. */
  readonly from: readonly Task[];
}

const noReuse: AddressReuse = { addresses: [], from: [] };

/**
 * Finds addresses that a standalone container requests and that belong to containers that recently exited on the same
 * node.
 *
 * This is usually the same container being restarted. Skipping the cooldown is safe, because traffic for the address
 * still goes to the same node. Scans the node's tasks.
 */
export function findReusableAddresses(view: View, { NodeID, Internal }: Task, now: Instant): AddressReuse {
  const { Addresses = [], Network } = Internal.Attachment ?? {};
  if (Addresses.length === 0 || NodeID === undefined) return noReuse;
  const requested = new Set(Addresses.map(canonical));
  const addresses: string[] = [];
  const from: Task[] = [];
  for (const task of view.tasksOfNode(NodeID)) {
    if (task.Internal.Attachment?.Network !== Network) continue;
    const { attachments, until } = ownedAddresses(task, now);
    if (until === undefined) continue;
    const found = attachments
      .flatMap((attachment) => attachment.Addresses)
      .filter((address) => requested.has(canonical(address)));
    if (found.length > 0) from.push(task);
    addresses.push(...found);
  }
  return from.length === 0 ? noReuse : { addresses, from };
}

/**
 * Removes the reused addresses from their previous owners, in the transaction that assigns them. Their other addresses
 * stay in cooldown.
 */
export function transferAddresses({ addresses, from }: AddressReuse): Writes {
  return {
    preconditions: from.map(taskUnchanged),
    changes: from.map((task) => put(withoutAddresses(task, new Set(addresses)))),
  };
}

function withoutAddresses(task: Task, removed: ReadonlySet<string>): Task {
  const { NetworksAttachments = [], ...rest } = task;
  const remaining: readonly NetworkAttachment[] = NetworksAttachments.map((attachment) => ({
    ...attachment,
    Addresses: attachment.Addresses.filter((address) => !removed.has(address)),
  })).filter(({ Addresses }) => Addresses.length > 0);
  return remaining.length === 0 ? rest : { ...rest, NetworksAttachments: remaining };
}

/** Normalizes an address, because users can write the same address in several forms. */
function canonical(address: string): string {
  const parsed = parseAddress(address.split('/')[0] ?? '');
  return parsed === undefined ? address : formatAddress(parsed);
}
