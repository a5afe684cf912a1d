import type { Instant } from '../../base/index.ts';
import { formatAddress, type NetworkAttachment, parseAddress, type Task } from '../../model/index.ts';
import type { Change, Precondition, View } from '../../store/index.ts';
import { put, taskUnchanged } from '../tasks/index.ts';
import type { Writes } from './address-cooldown.ts';
import { heldBy } from './task-addresses.ts';

/** Addresses that still rest, and may have their next owner at once. */
export interface Inheritance {
  /** With the prefix length of their subnets. */
  readonly addresses: readonly string[];
  /** Whose they were. */
  readonly from: readonly Task[];
}

const nothing: Inheritance = { addresses: [], from: [] };

/**
 * What a container that was started by hand wants of those that ended on its node a moment ago: as a rule it is the same one, restarted. Whoever
 * still sends to that address means this node. Walks the node's tasks.
 */
export function inheritanceOf(view: View, { NodeID, Internal }: Task, now: Instant): Inheritance {
  const { Addresses = [], Network } = Internal.Attachment ?? {};
  if (Addresses.length === 0 || NodeID === undefined) return nothing;
  const wanted = new Set(Addresses.map(canonical));
  const addresses: string[] = [];
  const from: Task[] = [];
  for (const task of view.tasksOfNode(NodeID)) {
    if (task.Internal.Attachment?.Network !== Network) continue;
    const { attachments, until } = heldBy(task, now);
    if (until === undefined) continue;
    const found = attachments.flatMap((one) => one.Addresses).filter((address) => wanted.has(canonical(address)));
    if (found.length > 0) from.push(task);
    addresses.push(...found);
  }
  return from.length === 0 ? nothing : { addresses, from };
}

/** Takes from those who ended what the next owner has, in the transaction that gives it: what else they had rests on. */
export function bequeath({ addresses, from }: Inheritance): Writes {
  const preconditions: Precondition[] = [];
  const changes: Change[] = [];
  for (const task of from) {
    preconditions.push(taskUnchanged(task));
    changes.push(put(without(task, new Set(addresses))));
  }
  return { preconditions, changes };
}

function without(task: Task, given: ReadonlySet<string>): Task {
  const { NetworksAttachments = [], ...rest } = task;
  const left: readonly NetworkAttachment[] = NetworksAttachments.map((one) => ({
    ...one,
    Addresses: one.Addresses.filter((address) => !given.has(address)),
  })).filter(({ Addresses }) => Addresses.length > 0);
  return left.length === 0 ? rest : { ...rest, NetworksAttachments: left };
}

/** Of one address there are several spellings; people use any. */
function canonical(address: string): string {
  const parsed = parseAddress(address.split('/')[0] ?? '');
  return parsed === undefined ? address : formatAddress(parsed);
}
